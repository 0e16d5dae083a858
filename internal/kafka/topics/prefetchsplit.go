package topics

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

const (
	// maxFooters bounds the objects whose refs one download splits.
	maxFooters = 32
	// minStreamBytes is the default limit of clients for one partition.
	minStreamBytes = 1 << 20
)

func isUnsplit(r catalog.Ref) bool { return r.Chunks != 1 }

// streamBytes is how much a download takes from an object of one stream, so that others get their turn.
func (d *sharedDownload) streamBytes() int64 {
	return max(minStreamBytes, d.bytes/int64(len(d.streams)))
}

// split replaces the refs of several chunks that are needed soon by one ref per chunk.
func (d *sharedDownload) split(ctx context.Context) {
	if !slices.ContainsFunc(d.streams, func(s *sharedStream) bool { return slices.ContainsFunc(s.planned, isUnsplit) }) {
		return
	}
	refs := d.refsToSplit()
	split, _ := d.broker.Parts().Reader.SplitRefs(ctx, refs) // a partitionRead reports the others
	chunks := make(map[*catalog.Ref][]catalog.Ref, len(refs))
	for i, r := range refs {
		chunks[r] = split[i]
	}
	for _, s := range d.streams {
		for old, i := s.planned, len(s.planned)-1; i >= 0; i-- {
			if parts, tried := chunks[&old[i]]; tried {
				d.replaceRef(s, i, parts)
			}
		}
	}
}

// refsToSplit returns those of the oldest objects, and that of the stream whose turn it is in each replay.
func (d *sharedDownload) refsToSplit() (refs []*catalog.Ref) {
	footers, bytes := 0, int64(0)
	for _, o := range d.objects() {
		before := len(refs)
		for _, r := range o.refs {
			if bytes += min(r.bytes(), d.streamBytes()); isUnsplit(*r.Ref) {
				refs = append(refs, r.Ref)
			}
		}
		if len(refs) > before {
			footers++
		}
		enough := footers == 0 && bytes >= d.bytes
		if enough || footers == maxFooters || bytes >= 4*d.bytes {
			break
		}
	}
	seen := map[*downloadShare]bool{}
	for _, s := range d.streams {
		if len(s.planned) == 0 || seen[s.share] {
			continue
		}
		if seen[s.share] = true; isUnsplit(s.planned[0]) {
			refs = append(refs, &s.planned[0])
		}
	}
	return refs
}

// replaceRef puts the chunks that are still needed in place of a planned ref.
func (d *sharedDownload) replaceRef(s *sharedStream, i int, chunks []catalog.Ref) {
	from := s.next
	if i > 0 {
		from = s.planned[i-1].LastPos().Next()
	} else if s.rowsInRef > 0 {
		for j := len(chunks) - 1; j >= 0; j-- {
			if s.rowsInRef <= int64(chunks[j].Rows) {
				from = segment.Later(from, chunks[j].FirstPos())
				break
			}
			s.rowsInRef -= int64(chunks[j].Rows)
		}
		s.next = from
	}
	chunks = slices.DeleteFunc(chunks, func(r catalog.Ref) bool { return r.LastPos().Less(from) })
	later := s.planned[i+1:]
	switch n := d.shareable(chunks); {
	case n > d.wantedRefs(s):
		chunks, later, s.complete = chunks[:d.wantedRefs(s)], nil, false
	case n == 0 || n < len(chunks):
		chunks, later, s.complete = chunks[:n], nil, true
	}
	s.planned = slices.Concat(s.planned[:i], chunks, later)
}
