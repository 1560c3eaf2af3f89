package etcd

import (
	"encoding/binary"
	"io"

	"github.com/settkv/sett/snapshot/etcdfile"
)

const (
	// The first page of a snapshot has the size of a page u32, and the top page of the tree of all buckets u64.
	pageSizeAt = etcdfile.PageHeadBytes + 8
	rootAt     = etcdfile.PageHeadBytes + 16
	// A bucket begins with its top page u64. If that is 0, its only page follows after bucketHeadBytes.
	bucketHeadBytes = 16
	// maxDepth is more than any tree of bbolt has, because each branch has two children at least.
	maxDepth = 64
)

// pages walks the trees of a bbolt file, where bbolt can't: it maps its file, which would have to be in plain text,
// and it follows a cycle of pages until it is out of memory. The copy of a file that was being written can have one.
// Like bbolt, pages may panic on a corrupt page: see file.guard.
type pages struct {
	in        io.ReaderAt
	pageBytes uint64
	left      uint64 // bytes of the pages that may still be visited
}

// each is like file.each.
func (s *pages) each(bucket string, do func(k, v []byte) error) error {
	meta, err := s.read(0, rootAt+bucketHeadBytes)
	if err != nil {
		return err
	}
	if string(meta[etcdfile.PageHeadBytes:][:len(etcdfile.Magic)]) != etcdfile.Magic {
		return corrupt("it is not a database of bbolt")
	}
	s.pageBytes = uint64(binary.LittleEndian.Uint32(meta[pageSizeAt:]))
	return s.walkTree(binary.LittleEndian.Uint64(meta[rootAt:]), 0, func(name, head []byte) error {
		if string(name) != bucket {
			return nil
		}
		if top := binary.LittleEndian.Uint64(head); top != 0 {
			return s.walkTree(top, 0, do)
		}
		return s.walkPage(head[bucketHeadBytes:], 0, do)
	})
}

func (s *pages) read(at, size uint64) ([]byte, error) {
	b := make([]byte, size)
	if _, err := s.in.ReadAt(b, int64(at)); err != nil {
		return nil, corrupt("a page can't be read (%v)", err)
	}
	return b, nil
}

// walkTree calls do for the entries below a page. If do is nil, it only checks the tree, and reads no entries.
func (s *pages) walkTree(id uint64, depth int, do func(k, v []byte) error) error {
	order := binary.LittleEndian
	head, err := s.read(id*s.pageBytes, etcdfile.PageHeadBytes)
	if err != nil {
		return err
	}
	if order.Uint64(head) != id {
		return corrupt("the page %d has a wrong number", id)
	}
	size := (1 + uint64(order.Uint32(head[12:]))) * s.pageBytes
	if size > s.left || depth > maxDepth {
		return corrupt("its pages form a cycle, or are too many")
	}
	s.left -= size
	if order.Uint16(head[8:]) != etcdfile.LeafPage { // only the elements, because a corrupt size can be the file's
		size = etcdfile.PageHeadBytes + etcdfile.ElementBytes*max(uint64(order.Uint16(head[10:])), 1)
	} else if do == nil {
		return nil
	}
	page, err := s.read(id*s.pageBytes, size)
	if err != nil {
		return err
	}
	return s.walkPage(page, depth, do)
}

func (s *pages) walkPage(page []byte, depth int, do func(k, v []byte) error) (err error) {
	order := binary.LittleEndian
	flags, count := order.Uint16(page[8:]), int(order.Uint16(page[10:]))
	if flags == etcdfile.BranchPage {
		count = max(count, 1) // bbolt follows the first element in any case
	} else if flags != etcdfile.LeafPage {
		return corrupt("its pages form no tree")
	}
	for i := 0; i < count && err == nil; i++ {
		element := page[etcdfile.PageHeadBytes+i*etcdfile.ElementBytes:]
		if flags == etcdfile.BranchPage {
			err = s.walkTree(order.Uint64(element[8:]), depth+1, do)
			continue
		}
		entry, keyBytes := element[order.Uint32(element[4:]):], order.Uint32(element[8:])
		err = do(entry[:keyBytes], entry[keyBytes:][:order.Uint32(element[12:])])
	}
	return err
}
