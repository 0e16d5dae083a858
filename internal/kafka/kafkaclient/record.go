package kafkaclient

import "github.com/twmb/franz-go/pkg/kgo"

// Content is what a copy must keep of a record.
type Content struct {
	fields    Digest // of the key, value and headers
	Timestamp int64  // -1 if there is none, or the target assigns its own
}

func (c Content) Untimed() Content { return Content{c.fields, -1} }

type Record struct {
	Offset, Timestamp int64
	Key               Digest
	Content           Content
	Tombstone         bool
}

func NewRecord(r *kgo.Record, timed bool) *Record {
	key, fields := DigestRecord(r.Key, r.Value, r.Headers)
	c := Content{fields, r.Timestamp.UnixMilli()}
	if !timed {
		c = c.Untimed()
	}
	return &Record{Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Key: key, Content: c, Tombstone: r.Value == nil}
}

// Matches allows the copy any timestamp if r has none.
func (r *Record) Matches(copied *Record) bool {
	return copied != nil && (r.Content == copied.Content || r.Content == copied.Content.Untimed())
}
