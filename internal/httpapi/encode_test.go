package httpapi

import (
	"bytes"
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func TestLongLinesWithEveryByteAtEveryOffset(t *testing.T) {
	t.Parallel()
	for _, size := range []int{128, 141} {
		for i := range size << 8 {
			row := segment.Row{Payload: bytes.Repeat([]byte{'x'}, size)}
			row.Payload[i>>8] = byte(i)
			want, err := json.Marshal(LineOf("s", &coldload.Row{Row: row}))
			if got := appendLine(nil, &coldload.ShardRow{Stream: "s", Row: row}, ""); err != nil || string(got) != string(want)+"\n" {
				t.Fatalf("%s, want %s (%v)", got, want, err)
			}
		}
	}
}

func FuzzAppended(f *testing.F) {
	f.Add("orders", uint32(1), uint32(2), uint64(3), uint64(4), uint64(5), uint16(2), false)
	f.Add("\u00e4\"<\u2028\\ and more", uint32(math.MaxUint32), uint32(0), uint64(1<<62), uint64(1<<63), uint64(0), uint16(0), true)
	f.Fuzz(func(t *testing.T, stream string, epoch, shard uint32, term, first, last uint64, rows uint16, repeated bool) {
		if segment.CheckStream(stream) != nil {
			return
		}
		res := localtier.Result{
			Epoch: segment.Epoch(epoch), Shard: segment.Shard(shard), Term: segment.Term(term), First: segment.Seq(first), Last: segment.Seq(last), Repeated: repeated,
		}
		want, err := json.Marshal(appendedOf(stream, res, int(rows)))
		if got := appendAppended(nil, stream, &res, int(rows)); err != nil || string(got) != string(want)+"\n" {
			t.Fatalf("%s, want %s (%v)", got, want, err)
		}
	})
}

func TestNewRequestIDIsAVersion7UUID(t *testing.T) {
	t.Parallel()
	id := newRequestID()
	u, err := uuid.Parse(id)
	age := time.Since(time.Unix(u.Time().UnixTime()))
	if err != nil || u.Version() != 7 || u.Variant() != uuid.RFC4122 || age.Abs() > time.Hour || id == newRequestID() {
		t.Errorf("%s is %v old: %v", id, age, err)
	}
}

func TestLineEncoderWritesWhatAppendLineDoes(t *testing.T) {
	var lines lineEncoder
	for _, stream := range []string{"a", `"b"`, strings.Repeat("long", 50)} {
		for epoch := range segment.Epoch(2) {
			for _, nanos := range []int64{0, 1, 10, 999_999_999, 1e9, 1e9 + 1e8, -1, -1e9, math.MinInt64, math.MaxInt64} {
				row := &coldload.ShardRow{Stream: stream, Epoch: epoch, Row: segment.Row{Seq: 100, Time: nanos}}
				if got, want := lines.append(nil, row, ""), appendLine(nil, row, ""); string(got) != string(want) {
					t.Errorf("got %s, want %s", got, want)
				}
			}
		}
	}
}

func TestAddedTokenEqualsThatOfAppendLine(t *testing.T) {
	t.Parallel()
	var lines lineEncoder
	row := &coldload.ShardRow{Stream: "s"}
	for _, token := range []segment.Token{{}, {Epoch: 1, Term: 9, Seq: 9}, {Epoch: 1, Term: 9, Seq: 10}, {Epoch: 1, Term: 10, Seq: 11}, {Epoch: 2, Term: 10, Seq: 1}} {
		if got, want := lines.addToken(lines.append(nil, row, ""), token), appendLine(nil, row, token.String()); string(got) != string(want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
