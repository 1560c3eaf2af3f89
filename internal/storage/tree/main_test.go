package tree_test

import (
	"testing"

	"github.com/settkv/sett/internal/storage/recovery"
	"github.com/settkv/sett/internal/storage/tree"
)

func TestMain(m *testing.M) {
	tree.Recover = recovery.Recover
	m.Run()
}
