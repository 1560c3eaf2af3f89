//go:build !linux

package badgerkit

import (
	"os"

	"github.com/dgraph-io/badger/v2/pb"
)

func readParts(*os.File)                   {}
func readSoon(*os.File, []*pb.BlockOffset) {}
func forget(*os.File)                      {}
