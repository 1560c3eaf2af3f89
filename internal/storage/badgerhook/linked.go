package badgerhook

import (
	"unsafe"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/pb"
	sst "github.com/dgraph-io/badger/v2/table"
)

// These unexported functions of Badger are the steps of its flushes and compactions that Sett leaves to it.
// The first parameter of a method is its receiver.

//go:linkname arenaSize github.com/dgraph-io/badger/v2.arenaSize
func arenaSize(opt badger.Options) int64

//go:linkname buildTableOptions github.com/dgraph-io/badger/v2.buildTableOptions
func buildTableOptions(opt badger.Options) sst.Options

//go:linkname latestDataKey github.com/dgraph-io/badger/v2.(*KeyRegistry).latestDataKey
func latestDataKey(registry *badger.KeyRegistry) (*pb.DataKey, error)

//go:linkname pushHead github.com/dgraph-io/badger/v2.(*DB).pushHead
func pushHead(db *badger.DB, task FlushTask) error

//go:linkname discardAtOrBelow github.com/dgraph-io/badger/v2.(*oracle).discardAtOrBelow
func discardAtOrBelow(oracle unsafe.Pointer) uint64

//go:linkname reserveFileID github.com/dgraph-io/badger/v2.(*levelsController).reserveFileID
func reserveFileID(controller unsafe.Pointer) uint64

//go:linkname addChanges github.com/dgraph-io/badger/v2.(*manifestFile).addChanges
func addChanges(manifest unsafe.Pointer, changes []*pb.ManifestChange) error

//go:linkname tryAddLevel0Table github.com/dgraph-io/badger/v2.(*levelHandler).tryAddLevel0Table
func tryAddLevel0Table(handler unsafe.Pointer, t *sst.Table) bool

//go:linkname replaceTables github.com/dgraph-io/badger/v2.(*levelHandler).replaceTables
func replaceTables(handler unsafe.Pointer, remove, add []*sst.Table) error

//go:linkname deleteTables github.com/dgraph-io/badger/v2.(*levelHandler).deleteTables
func deleteTables(handler unsafe.Pointer, remove []*sst.Table) error

//go:linkname deleteLogFile github.com/dgraph-io/badger/v2.(*valueLog).deleteLogFile
func deleteLogFile(vlog, file unsafe.Pointer) error

//go:linkname createVlogFile github.com/dgraph-io/badger/v2.(*valueLog).createVlogFile
func createVlogFile(vlog unsafe.Pointer, id uint32) (unsafe.Pointer, error)
