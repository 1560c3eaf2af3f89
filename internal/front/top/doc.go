// Package top finds the busiest prefixes, keys and clients. Each node has a [Recorder], and [Collect] adds up those of a cluster.
//
// A Recorder counts only while somebody asks for its figures, so it usually costs a request one atomic load. While it counts, it
// samples more thinly the more requests come, and keeps only the busiest rows. So neither its time nor its memory follows the load.
package top
