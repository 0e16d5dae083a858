package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// GiBMonthPrice is the price of S3 Standard storage in dollars.
const GiBMonthPrice = 0.023

// The number of entries of a Usage.
const (
	DefaultUsageLimit = 100
	MaxUsageLimit     = 10_000
)

// usagePage is how many streams, slots or markers one query reads.
const usagePage = 1000

// UsageQuery selects and groups streams.
type UsageQuery struct {
	Prefix string
	// Depth is how many levels of a name, after Prefix, identify its entry. With 0 there are no entries.
	Depth int
	// Limit is the number of entries to keep.
	Limit int
}

// Usage is what streams store and cost. It is the response of GET /v1/usage.
type Usage struct {
	Prefix string `json:"prefix"`
	// Entries do not overlap, and the largest is first. Other sums those beyond the limit.
	Entries []UsageEntry `json:"entries"`
	Other   LiveUsage    `json:"other,omitzero"`
	Total   LiveUsage    `json:"total"`
	// Limited means that the caller's token may hide some streams.
	Limited bool `json:"limited,omitempty"`
	// Bucket is nil with a prefix or a limited token, because streams share objects.
	Bucket *BucketUsage `json:"bucket,omitempty"`
	// Requests is nil if Bucket is.
	Requests *Requests `json:"requests,omitempty"`
	Price    float64   `json:"dollars_per_gib_month"`
}

// Stored is a size in the bucket with its cost.
type Stored struct {
	Bytes   int64   `json:"bytes"`
	Dollars float64 `json:"dollars_per_month"`
}

func (s *Stored) addBytes(n int64) {
	s.Bytes += n
	s.Dollars = float64(s.Bytes) / (1 << 30) * GiBMonthPrice
}

// LiveUsage sums one copy of the live, uploaded rows of some streams.
type LiveUsage struct {
	Streams int64 `json:"streams"`
	Rows    int64 `json:"rows"`
	// Estimated means that Rows is prorated after a trim, or includes cleaned rows.
	Estimated bool `json:"estimated,omitempty"`
	Stored
}

func (u *LiveUsage) add(more LiveUsage) {
	u.Streams += more.Streams
	u.Rows += more.Rows
	u.Estimated = u.Estimated || more.Estimated
	u.addBytes(more.Bytes)
}

// UsageKind identifies what an entry names.
type UsageKind string

// The kinds of entries. A topic's entry is named by the prefix of its partitions.
const (
	UsageOfStream UsageKind = "stream"
	UsageOfPrefix UsageKind = "prefix"
	UsageOfTopic  UsageKind = "topic"
)

// UsageEntry is one stream, or all streams with a prefix.
type UsageEntry struct {
	Name  string    `json:"name"`
	Kind  UsageKind `json:"kind"`
	Topic string    `json:"topic,omitempty"`
	LiveUsage
}

// StreamSizer pages as catalog.Sizer does.
type StreamSizer interface {
	StreamSizes(ctx context.Context, prefix, after string, limit int) ([]catalog.StreamSize, error)
}

// ReadUsage sums the streams with the visible prefixes, which are sorted, disjoint and within q.Prefix.
// An entry's streams are adjacent in that order, so memory depends only on q.Limit.
func ReadUsage(ctx context.Context, cat StreamSizer, q UsageQuery, visible []string, topics topic.Prefix) (*Usage, error) {
	u := &Usage{Prefix: q.Prefix, Entries: []UsageEntry{}, Price: GiBMonthPrice}
	for _, prefix := range visible {
		for after := ""; ; {
			page, err := cat.StreamSizes(ctx, prefix, after, usagePage)
			if err != nil {
				return nil, fmt.Errorf("read the sizes of streams: %w", err)
			}
			for _, s := range page {
				u.addStream(s, q, topics)
				after = s.Name
			}
			if len(page) < usagePage {
				break
			}
		}
	}
	u.keepLargest(q.Limit)
	return u, nil
}

func (u *Usage) addStream(s catalog.StreamSize, q UsageQuery, topics topic.Prefix) {
	if s.Rows == 0 && s.Bytes == 0 { // a hole has bytes, but no rows
		return
	}
	size := LiveUsage{Streams: 1, Rows: s.Rows, Estimated: s.Estimated, Stored: Stored{Bytes: s.Bytes}}
	u.Total.add(size)
	if q.Depth == 0 {
		return
	}
	name, kind := q.entryOf(s.Name, topics)
	if n := len(u.Entries); n == 0 || u.Entries[n-1].Name != name {
		if n >= 2*q.Limit {
			u.keepLargest(q.Limit)
		}
		u.Entries = append(u.Entries, UsageEntry{Name: name, Kind: kind})
	}
	entry := &u.Entries[len(u.Entries)-1]
	entry.add(size)
	if topicName, _, ok := topics.Parse(s.Name); ok && name == topics.Streams(topicName) {
		entry.Kind, entry.Topic = UsageOfTopic, topicName
	}
}

// entryOf cuts a stream's name after q.Depth levels.
func (q UsageQuery) entryOf(stream string, topics topic.Prefix) (string, UsageKind) {
	end := len(q.Prefix)
	for levels := 0; levels < q.Depth; {
		slash := strings.IndexByte(stream[end:], '/')
		if slash < 0 {
			return stream, UsageOfStream
		}
		// Neither of these is a level, so "logs" shows what is in "logs/", and topics appear by name.
		completesPrefix := slash == 0 && end > 0 && stream[end-1] != '/'
		end += slash + 1
		holdsTopics := stream[:end] == string(topics)
		if !completesPrefix && !holdsTopics {
			levels++
		}
	}
	return stream[:end], UsageOfPrefix
}

func (u *Usage) keepLargest(limit int) {
	slices.SortFunc(u.Entries, func(a, b UsageEntry) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name))
	})
	kept := min(limit, len(u.Entries))
	for _, e := range u.Entries[kept:] {
		u.Other.add(e.LiveUsage)
	}
	u.Entries = u.Entries[:kept]
}
