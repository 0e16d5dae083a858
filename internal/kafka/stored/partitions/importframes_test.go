package partitions

import (
	"fmt"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

func TestCutImport(t *testing.T) {
	batch := func(packed *segment.Packed, size int, offsets ...int64) topic.Batch {
		b := topic.Batch{Packed: packed, SentBytes: 10 * int64(len(offsets))}
		for _, offset := range offsets {
			b.Records = append(b.Records, topic.Record{Offset: offset, Time: 100 + offset, Value: make([]byte, size)})
		}
		return b
	}
	packed := &segment.Packed{}
	frames, err := CutImport("topics/t/0", topic.Imported{To: 20, Batches: []topic.Batch{
		batch(nil, 1, 2), batch(nil, 1, 3, 4), batch(packed, 1, 5, 6), batch(packed, 1, 7, 9), batch(packed, segment.MaxFrameBytes/2, 10, 11),
	}})
	var got []string
	for _, f := range frames {
		switch span := fmt.Sprint(f.From, "-", f.To); {
		case len(f.Rows) == 0:
			got = append(got, fmt.Sprint(span, " hole at ", f.Time))
		case f.Packed != nil:
			got = append(got, span+" packed")
		default:
			got = append(got, fmt.Sprint(span, " sent ", f.SentBytes))
		}
	}
	want := []string{"0-2 hole at 102", "2-5 sent 30", "5-7 packed", "7-8 sent 10", "8-9 hole at 109", "9-10 sent 10", "10-11 sent 10", "11-12 sent 10", "12-20 hole at 111"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
