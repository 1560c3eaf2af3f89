package etcd

import (
	"encoding/binary"
	"io"

	"github.com/settkv/sett/snapshot/etcdfile"
)

// maxDepth is more than any tree of bbolt has, because each branch has two children at least.
const maxDepth = 64

// pages checks the trees of a bbolt file. bbolt follows a cycle of pages until it is out of memory, and the copy of a file that
// was being written can have one.
type pages struct {
	in    io.ReaderAt
	bytes int64 // of a page
	left  int64 // pages of the file that no tree has used yet
}

// checkTree checks the tree below a page. The page 0 stands for a small bucket without pages of its own.
func (p *pages) checkTree(id uint64, depth int) error {
	if id == 0 && depth == 0 {
		return nil
	}
	if p.left--; p.left < 0 || depth > maxDepth {
		return corrupt("its pages form a cycle")
	}
	var head [etcdfile.PageHeadBytes]byte
	at := int64(id) * p.bytes
	_, err := p.in.ReadAt(head[:], at)
	flags := binary.LittleEndian.Uint16(head[8:])
	if err != nil || binary.LittleEndian.Uint64(head[:]) != id || flags != etcdfile.BranchPage && flags != etcdfile.LeafPage {
		return corrupt("the page %d can't be read", id)
	}
	if flags == etcdfile.LeafPage {
		return nil
	}
	elements := make([]byte, etcdfile.ElementBytes*max(1, int(binary.LittleEndian.Uint16(head[10:]))))
	if _, err := p.in.ReadAt(elements, at+etcdfile.PageHeadBytes); err != nil {
		return corrupt("the page %d can't be read", id)
	}
	for ; len(elements) > 0; elements = elements[etcdfile.ElementBytes:] {
		if err := p.checkTree(binary.LittleEndian.Uint64(elements[8:]), depth+1); err != nil {
			return err
		}
	}
	return nil
}
