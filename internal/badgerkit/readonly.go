package badgerkit

import (
	"fmt"

	badger "github.com/dgraph-io/badger/v2"
)

// ReadOnly returns opt changed to open the database read-only, with the one of keys that it is encrypted with. The
// database must have been closed cleanly. ReadOnly returns an error if there is none, because Badger would create its
// directory. Its errors for a wrong key are those of MasterKey. It verifies what Badger reads of the tables when it opens
// them.
func ReadOnly(opt badger.Options, keys [][]byte) (badger.Options, error) {
	present, err := exists(opt)
	if err == nil && !present {
		err = fmt.Errorf("there is no database in %s", opt.Dir)
	}
	if err != nil {
		return opt, err
	}
	if opt.EncryptionKey, err = MasterKey(opt.Dir, keys); err != nil {
		return opt, err
	}
	err = verifyTables(opt, false)
	return opt.WithReadOnly(true), err
}
