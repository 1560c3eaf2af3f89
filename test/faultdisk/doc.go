// Package faultdisk gives a test an ext4 file system on a disk that can lose power and fail.
//
// The disk has a volatile write cache, as real disks do: a write is durable only after the next flush, and a power cut
// keeps a random part of the cached sectors. The disk is a loop device on a file that a FUSE server provides. The server is a
// process of its own, because a process that waits for its own FUSE server can't be killed.
//
// The package needs Linux, root, /dev/fuse, loop devices and mkfs.ext4. Use it in a private mount namespace: the kernel then
// removes the mounts and the loop devices when the process ends, however it ends.
package faultdisk
