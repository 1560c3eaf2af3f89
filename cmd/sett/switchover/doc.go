// Package switchover does the work of sett standby: it takes a standby through the steps of a switch, and words its
// status. It keeps no state. The cluster's phase decides where a switch continues.
package switchover
