// Package coldload reads a stream straight from the bucket: every row from a
// position on, in order, once, or a typed error.
//
// A stream read plans refs, checks them for holes, selects chunks by position, time and limit,
// and downloads them with a read-ahead that starts small and grows. A scan reads slots while
// they exist and refs below them, and merges the chunks of all streams by seq.
//
// Both then yield the rows that are mirrored in the catalog but not yet published. The response
// that has those also shows what is published, so a read plans again if that has moved.
//
// Memory is bounded by Config.MemoryBytes for all that is fetched and decoded ahead, plus the
// chunks being decoded; it does not grow with the stream. A scan also holds Config.ScanRefs
// refs, and moves chunks that do not fit to unlinked temporary files. All reads of a Reader
// share Config.TotalBytes, and chunks kept between pages take up to half as much again.
// Config.CacheBytes of chunks are kept for reads that repeat.
//
// A reader writes nothing to the bucket or the catalog and holds no lease. Objects are immutable
// and every chunk is verified, so downloaded bytes never expire, and a missing object causes a
// new plan. A plan's TTL, half the read grace, bounds how long rows are yielded without checking
// the catalog for trims.
package coldload
