package segment

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"strings"
)

// MetaPreviousRows is optional object metadata of a slot: the Summary of the slot that it
// follows. If that slot is lost together with the catalog, it shows which streams had rows in it.
const MetaPreviousRows = "strandline-previous-rows"

// maxSummaryBytes, in base64, is half of what S3 allows for all metadata.
const maxSummaryBytes = 768

// Summary lists the stream and rows of each chunk as ASCII text. It is empty if there are no
// rows. With too many chunks it is a filter of their streams instead: see SummaryExcludes.
func (f *Footer) Summary() string {
	var b []byte
	for i := range f.Chunks {
		c := &f.Chunks[i]
		if c.Stream == "" {
			continue
		}
		b = appendText(b, c.Stream)
		for _, v := range []uint64{uint64(c.First), uint64(c.Last - c.First), c.Rows} {
			b = binary.AppendUvarint(b, v)
		}
		if len(b) > maxSummaryBytes {
			return f.streamFilter()
		}
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// ParseSummary returns chunks in which only Stream, First, Last and Rows are set, and none for a filter.
func ParseSummary(text string) (chunks []Chunk, err error) {
	if strings.HasPrefix(text, filterPrefix) {
		return nil, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return nil, metaError(MetaPreviousRows, text, err)
	}
	r := newReader(b, "slot summary")
	for r.off < len(b) {
		c := Chunk{Stream: string(r.text(maxSummaryBytes, "stream name")), First: Seq(r.upTo(math.MaxInt64, "first seq"))}
		c.Last, c.Rows = c.First+Seq(r.upTo(math.MaxInt64, "length")), r.uvarint()
		if r.err != nil {
			return nil, r.err
		}
		if err := c.checkRows(); err != nil {
			return nil, metaError(MetaPreviousRows, text, err)
		}
		chunks = append(chunks, c)
	}
	return chunks, nil
}
