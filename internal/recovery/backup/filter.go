package backup

import (
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
)

// Filter selects streams. The zero value selects all.
type Filter struct {
	Prefixes []string `json:"prefixes,omitempty"`
	Streams  []string `json:"streams,omitempty"`
}

// SelectsAll reports whether f is the zero value.
func (f Filter) SelectsAll() bool { return len(f.Prefixes)+len(f.Streams) == 0 }

// Has reports whether a stream is selected.
func (f Filter) Has(stream string) bool {
	startsWith := func(prefix string) bool { return strings.HasPrefix(stream, prefix) }
	return f.SelectsAll() || slices.Contains(f.Streams, stream) || slices.ContainsFunc(f.Prefixes, startsWith)
}

// Needs is false only if the key shows that an object holds nothing but rows of another user stream.
func (f Filter) Needs(key string) bool {
	if f.SelectsAll() {
		return true
	}
	k, err := segment.ParseKey(key)
	if err != nil || k.Kind != segment.KeyStream {
		return true
	}
	if k.Stream == "" { // the hash of a long name does not show its prefix
		return len(f.Prefixes) > 0 || slices.ContainsFunc(f.Streams, k.IsOf)
	}
	reserved := segment.CheckStream(k.Stream) != nil
	return reserved || f.Has(k.Stream)
}

// Narrow drops the losses of other streams from a report.
func (f Filter) Narrow(report *rebuild.Report) {
	if !f.SelectsAll() {
		report.KeepLossesOf(f.Has)
	}
}
