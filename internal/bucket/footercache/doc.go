// Package footercache keeps the ends of slots, stream objects and packs in a temporary file, for
// work that lists a whole bucket and then reads every footer, as a rebuild does.
//
// A wrapped store remembers the end of each object that it writes with one PUT, or whose footer it
// reads. It serves a footer from the cache only if its latest listing of the whole bucket showed the
// same ETag and size, and only once per listing. So the result is what a read at the time of that
// listing would have returned, and a second read that confirms damage reaches the bucket.
//
// Versions is for work that reads the footers of several snapshots, and so needs no listing.
//
// If the file is full, closed or corrupt, reads go to the bucket. Cached reads have no metadata.
package footercache
