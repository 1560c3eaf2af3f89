package tree

import badger "github.com/dgraph-io/badger/v2"

// Recover is recovery.Recover. That package imports this one, so only the external tests can name it.
var Recover func(badger.Options) error
