package faultdisk

import (
	"context"
	"fmt"
	"io"
	"net/rpc"
	"os"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// fileName is the name of the only file of the FUSE server.
const fileName = "disk"

// Serve is the main function of the server process that Open starts. It returns when its standard input ends.
func Serve() error {
	// Open passes the FUSE connection as file 3 and the image as file 4.
	d := &device{image: os.NewFile(4, "image")}
	info, err := d.image.Stat()
	if err != nil {
		return err
	}
	root := &fs.Inode{}
	options := &fs.Options{
		MountOptions: fuse.MountOptions{DisableSplice: true},
		OnAdd: func(ctx context.Context) {
			root.AddChild(fileName, root.NewPersistentInode(ctx, &file{device: d, sizeBytes: info.Size()}, fs.StableAttr{}), false)
		},
	}
	if _, err := fs.Mount("/dev/fd/3", root, options); err != nil {
		return fmt.Errorf("serve FUSE: %w", err)
	}
	control := rpc.NewServer()
	if err := control.RegisterName("device", d); err != nil {
		return err
	}
	control.ServeConn(pipes{os.Stdin, os.Stdout})
	return nil
}

// pipes joins two pipes into one connection.
type pipes struct {
	io.Reader
	io.WriteCloser
}

// file shows a device as a file. Its methods implement the interfaces of package fs.
type file struct {
	fs.Inode
	device    *device
	sizeBytes int64
}

func (f *file) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, uint64(f.sizeBytes)
	return 0
}

func (f *file) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0 // the page cache would survive a power cut
}

func (f *file) Read(_ context.Context, _ fs.FileHandle, p []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	return fuse.ReadResultData(p), errno(f.device.read(p, offset))
}

func (f *file) Write(_ context.Context, _ fs.FileHandle, p []byte, offset int64) (uint32, syscall.Errno) {
	return uint32(len(p)), errno(f.device.write(p, offset))
}

func (f *file) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	return errno(f.device.flush())
}

func errno(err error) syscall.Errno {
	if err != nil {
		return syscall.EIO
	}
	return 0
}
