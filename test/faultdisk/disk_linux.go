package faultdisk

import (
	"context"
	"errors"
	"fmt"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/internal/wait"
)

// Disk is a disk with a file system. Its methods must not be called concurrently.
type Disk struct {
	// Dir is the directory at which Mount mounts the file system.
	Dir string

	fuseDir string
	server  *exec.Cmd
	control *rpc.Client
	mounted bool
}

// Open makes an empty file system of sizeBytes in the new directory dir. server must be a command that calls Serve.
//
// Open all disks before mounting one. Each server gets a copy of the mounts, which would keep a file system in use.
func Open(dir string, sizeBytes int64, server *exec.Cmd) (*Disk, error) {
	d := &Disk{Dir: filepath.Join(dir, "mount"), fuseDir: filepath.Join(dir, "fuse"), server: server}
	if err := errors.Join(os.MkdirAll(d.Dir, 0o700), os.MkdirAll(d.fuseDir, 0o700)); err != nil {
		return nil, err
	}
	image, err := os.Create(filepath.Join(dir, "image"))
	if err != nil {
		return nil, err
	}
	defer image.Close()
	defer os.Remove(image.Name()) // the server keeps it open
	if err := image.Truncate(sizeBytes); err != nil {
		return nil, err
	}
	mkfs := exec.Command("mkfs.ext4", "-q", "-F", "-m0", "-b4096", "-N4096", "-Jsize=16", "-Elazy_journal_init=1,nodiscard", image.Name())
	if out, err := mkfs.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("mkfs.ext4: %w: %s", err, out)
	}
	if err := d.startServer(image); err != nil {
		return nil, err
	}
	return d, nil
}

func (d *Disk) startServer(image *os.File) error {
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open /dev/fuse: %w", err)
	}
	connection := os.NewFile(uintptr(fd), "/dev/fuse")
	defer connection.Close()
	in, inErr := d.server.StdinPipe()
	out, outErr := d.server.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	if err := unix.Mount("faultdisk", d.fuseDir, "fuse", 0, fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0", fd)); err != nil {
		return fmt.Errorf("mount FUSE: %w", err)
	}
	d.server.ExtraFiles, d.server.Stderr = []*os.File{connection, image}, os.Stderr
	// The last process of a mount namespace unmounts its file systems. If that were the server, it would wait for itself.
	d.server.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS}
	if err := d.server.Start(); err != nil {
		return errors.Join(err, unix.Unmount(d.fuseDir, unix.MNT_DETACH))
	}
	d.control = rpc.NewClient(pipes{out, in})
	return nil
}

// Mount restarts the disk's machine: it unmounts the file system if it is mounted, turns the power on, ends any failure, and
// mounts the file system. No file on it may be open.
func (d *Disk) Mount() error {
	if err := d.unmount(); err != nil {
		return err
	}
	if _, err := d.Fail(Failure{}); err != nil {
		return err
	}
	var loop *os.File
	// Another process may take the free loop device first.
	err := whileBusy(func() (err error) {
		loop, err = attach(filepath.Join(d.fuseDir, fileName))
		return err
	})
	if err != nil {
		return fmt.Errorf("attach a loop device: %w", err)
	}
	defer loop.Close()
	// Without auto_da_alloc, ext4 doesn't make up for a missing fsync before a rename.
	if err := unix.Mount(loop.Name(), d.Dir, "ext4", unix.MS_NOATIME, "commit=1,noauto_da_alloc,noinit_itable,errors=remount-ro"); err != nil {
		return fmt.Errorf("mount %s: %w", d.Dir, err)
	}
	d.mounted = true
	return nil
}

// attach returns a new loop device on a file. The kernel frees the device when it is neither open nor mounted.
func attach(path string) (*os.File, error) {
	backing, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = unix.Close(backing) }() // nothing was written through it
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return nil, err
	}
	defer control.Close()
	number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, err
	}
	loop, err := os.OpenFile(fmt.Sprint("/dev/loop", number), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	config := unix.LoopConfig{Fd: uint32(backing), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	if err := unix.IoctlLoopConfigure(int(loop.Fd()), &config); err != nil {
		return nil, errors.Join(err, loop.Close())
	}
	return loop, nil
}

func (d *Disk) unmount() error {
	if !d.mounted {
		return nil
	}
	if err := whileBusy(func() error { return unix.Unmount(d.Dir, 0) }); err != nil {
		return fmt.Errorf("unmount %s: %w", d.Dir, err)
	}
	d.mounted = false
	return nil
}

// whileBusy retries f while a device or a mount is busy, 500 times at most.
func whileBusy(f func() error) error {
	for try := 1; ; try++ {
		if err := f(); try == 500 || !errors.Is(err, unix.EBUSY) && !errors.Is(err, unix.ENXIO) {
			return err
		}
		wait.For(context.Background(), 20*time.Millisecond)
	}
}

// CutPower blocks until the power has failed, and returns how many bytes of the write cache were lost. All requests then fail
// until Mount.
func (d *Disk) CutPower(c Cut) (lostBytes int, err error) {
	err = d.control.Call("device.CutPower", c, &lostBytes)
	return lostBytes, err
}

// Fail makes the selected requests fail from now on. It returns how many requests have failed this way since Open.
func (d *Disk) Fail(f Failure) (failed int, err error) {
	err = d.control.Call("device.Set", f, &failed)
	return failed, err
}

// Close unmounts the file system, ends the server and discards the data.
func (d *Disk) Close() error {
	return errors.Join(d.unmount(), unix.Unmount(d.fuseDir, unix.MNT_DETACH), d.control.Close(), d.server.Wait())
}
