// Package badgertest creates the small Badger databases with which the packages of internal/storage are tested.
package badgertest
