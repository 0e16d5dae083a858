package exportsource

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/segment"
)

// Split assigns every present and future row to one part. All parts of an export must use the same
// Split. Its JSON form is stored in destinations, so its meaning must never change.
type Split struct {
	Parts int `json:"parts"`
	// Ranges are sorted and disjoint. Objects are sorted by stream, so a range is read with few GETs.
	// A name outside them is assigned by its hash.
	Ranges []nameRange `json:"ranges,omitempty"`
	// Stripes has the streams that are too large for one part. The parts take turns at so many seqs each.
	Stripes map[string]segment.Seq `json:"stripes,omitempty"`

	// Start is the JSON of the Cursor with which each part begins, however late. Only NewSplit sets it.
	Start json.RawMessage `json:"-"`
	// Empty means that NewSplit found no selected stream.
	Empty bool `json:"-"`
}

type nameRange struct {
	First string `json:"first"`
	Last  string `json:"last"`
	Part  int    `json:"part"`
}

func (s *Split) check(part int) error {
	if s == nil {
		return nil
	}
	if part < 1 || part > s.Parts {
		return fmt.Errorf("there is no part %d of %d; check --part", part, s.Parts)
	}
	if slices.ContainsFunc(s.Ranges, func(r nameRange) bool { return r.Part < 1 || r.Part > s.Parts }) {
		return errors.New("the stored division into parts is corrupt; export to a new destination")
	}
	return nil
}

// hasStream reports whether a part has any rows of a stream.
func (s *Split) hasStream(part int, stream string) bool {
	if s == nil || s.Stripes[stream] != 0 {
		return true
	}
	i, _ := slices.BinarySearchFunc(s.Ranges, stream, func(r nameRange, name string) int { return cmp.Compare(r.Last, name) })
	if i < len(s.Ranges) && s.Ranges[i].First <= stream {
		return s.Ranges[i].Part == part
	}
	return s.hash(stream) == uint64(part-1)
}

// hasStripe reports whether a part has any seq from first to last of one of its streams.
func (s *Split) hasStripe(part int, stream string, first, last segment.Seq) bool {
	if s == nil {
		return true
	}
	width, parts := s.Stripes[stream], uint64(s.Parts)
	if width == 0 {
		return true
	}
	owner := (s.hash(stream) + uint64(first/width)) % parts
	turns := (uint64(part-1) + parts - owner) % parts
	return turns <= uint64(last/width-first/width)
}

// hash is below Parts. It assigns a topic's partitions in turn, because they are too few to spread evenly by chance.
func (s *Split) hash(stream string) uint64 {
	if name, partition, ok := topic.PrefixOf(stream).Parse(stream); ok {
		return (xxhash.Sum64String(name)>>32 + uint64(partition)) % uint64(s.Parts)
	}
	return xxhash.Sum64String(stream) >> 32 % uint64(s.Parts)
}
