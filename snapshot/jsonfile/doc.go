// Package jsonfile reads the files of sett import, and converts them to the lines of a bulk load.
//
// A file has a layout and a format. The layouts are JSON lines, indented objects, arrays, and responses that contain
// an array. The formats are those of Sett, Consul and etcd, which differ in their fields and in what is base64. The first
// entries decide the format of the whole file. Memory is bounded by the size of one entry.
package jsonfile
