//go:build !linux

package badgerkit

import (
	"os"

	"github.com/dgraph-io/badger/v2/pb"
)

func adviseRandom(*os.File)                      {}
func adviseWillNeed(*os.File, []*pb.BlockOffset) {}
func adviseDontNeed(*os.File)                    {}
