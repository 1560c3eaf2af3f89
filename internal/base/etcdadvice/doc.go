// Package etcdadvice holds the sentences about membership that name etcd's flags and tools. Package cluster decides
// when one applies, and knows no such name. Any leader may send one to a stand-in, so they are not the stand-in's own.
package etcdadvice
