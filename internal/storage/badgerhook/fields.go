package badgerhook

import (
	"fmt"
	"os"
	"reflect"
	"unsafe"

	"github.com/dgraph-io/badger/v2/pb"
	sst "github.com/dgraph-io/badger/v2/table"
)

// Each field is found by its name and checked for its type, so with another version of Badger the first open panics.

// The fields of a table. They don't change while the table is referenced.
var (
	tableFD      = tableField[*os.File]("fd")
	tableBlocks  = tableField[[]*pb.BlockOffset]("blockOffset")
	tableOptions = tableField[*sst.Options]("opt")
)

// TableFile returns the open file of a table. It stays open while the caller has a reference to t.
func TableFile(t *sst.Table) *os.File { return tableFD(t) }

// TableBlocks returns the index of a table as Badger keeps it, or nil if there is an index cache. The caller must not
// modify it.
func TableBlocks(t *sst.Table) []*pb.BlockOffset { return tableBlocks(t) }

// TableKey returns the key that a table is encrypted with, or nil.
func TableKey(t *sst.Table) *pb.DataKey { return tableOptions(t).DataKey }

func tableField[T any](name string) func(*sst.Table) T {
	field[T](reflect.ValueOf(new(sst.Table)).Elem(), name) // checks the type
	f, _ := reflect.TypeFor[sst.Table]().FieldByName(name)
	return func(t *sst.Table) T { return *(*T)(unsafe.Add(unsafe.Pointer(t), f.Offset)) }
}

// field returns a pointer to a field of the struct v.
func field[T any](v reflect.Value, name string) *T {
	f := v.FieldByName(name)
	if !f.IsValid() || f.Type() != reflect.TypeFor[T]() {
		panic(fmt.Sprintf("%v has no field %s of type %v: build with Badger v2.2007.4", v.Type(), name, reflect.TypeFor[T]()))
	}
	return (*T)(f.Addr().UnsafePointer())
}

// sameLayout returns a pointer to a field of the struct v whose type is not exported, as a type T with the same layout.
func sameLayout[T any](v reflect.Value, name string) *T {
	f, want := v.FieldByName(name), reflect.TypeFor[T]()
	have := f.Type()
	if have.Kind() == want.Kind() && want.Kind() != reflect.Struct { // a channel or a map
		have, want = have.Elem(), want.Elem()
	}
	if have.Size() != want.Size() {
		panic(fmt.Sprintf("field %s of %v is not like %v: build with Badger v2.2007.4", name, v.Type(), want))
	}
	return (*T)(f.Addr().UnsafePointer())
}
