// Package objread is the only reader of object footers, and the only place that chooses among the
// copies of an object in a bucket set.
//
// Any intact copy serves a read. Without one, the object is unreachable if any bucket gave no
// verdict, because that bucket may have an intact copy. Otherwise it is replaced or corrupt if any
// copy is, and missing only if every bucket said so. StateOf tells these apart. The errors keep
// the kinds of objstore and segment.
//
// The package caches nothing, writes nothing and does not query the catalog.
package objread
