package faultproxy

import (
	"maps"

	"github.com/strandline/strandline/objstore"
)

// Counts are the requests that came in, by operation. An http.Transport repeats a
// read on its own when a kept connection breaks under it, so that there may be more
// reads here than the Store counted.
func (p *Proxy) Counts() map[objstore.Op]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.counts)
}

// Total is the sum of Counts.
func (p *Proxy) Total() int {
	n := 0
	for _, c := range p.Counts() {
		n += c
	}
	return n
}

// Traffic is the number of requests, by S3 price class, and of body bytes.
type Traffic struct {
	Reads           int // GET and HEAD
	Writes          int // PUT, and every step of a multipart upload except an abort
	Lists           int // priced like writes
	Deletes         int // deletes and aborts, which are free
	UploadedBytes   int64
	DownloadedBytes int64
}

// Traffic returns the totals since Start. Use Sub to measure an interval.
func (p *Proxy) Traffic() Traffic {
	t := Traffic{UploadedBytes: p.uploaded.Load(), DownloadedBytes: p.downloaded.Load()}
	for op, n := range p.Counts() {
		switch op {
		case objstore.OpPut, objstore.OpCreateUpload, objstore.OpUploadPart, objstore.OpCopyPart, objstore.OpComplete:
			t.Writes += n
		case objstore.OpList, objstore.OpListUploads:
			t.Lists += n
		case objstore.OpDelete, objstore.OpAbort:
			t.Deletes += n
		default:
			t.Reads += n
		}
	}
	return t
}

// Sub returns the traffic since an earlier total.
func (t Traffic) Sub(earlier Traffic) Traffic {
	return Traffic{
		Reads: t.Reads - earlier.Reads, Writes: t.Writes - earlier.Writes,
		Lists: t.Lists - earlier.Lists, Deletes: t.Deletes - earlier.Deletes,
		UploadedBytes: t.UploadedBytes - earlier.UploadedBytes, DownloadedBytes: t.DownloadedBytes - earlier.DownloadedBytes,
	}
}
