package topic

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/segment"
)

// These bytes are stored, so they must never change.
var golden = []struct {
	record Record
	link   *Link
	txn    string
}{
	{Record{Value: []byte("v")}, nil, "ff4b5201 00 0000000000000000"},
	{Record{Offset: 258, Key: []byte{}}, nil, "ff4b5201 03 0201000000000000 00"},
	{Record{Offset: 1, Value: []byte{}, Txn: []byte("\xffKR\x01")}, nil, "ff4b5201 00 0100000000000000 ff4b5201"},
	{Record{AppendTime: true}, &Link{Records: 2, Continues: true}, "ff4b5201 1a 0000000000000000 00000000 02000080 00000000 0000000000000000"},
	{Record{Transaction: 258}, nil, "ff4b5201 22 0000000000000000 0201000000000000"},
	{Record{Transaction: 1 << 61, Key: []byte("k")}, &Link{Records: 1}, "ff4b5201 2b 0000000000000000 00000000 01000000 00000000 0000000000000000 0000000000000020 016b"},
	{
		Record{Offset: 7, Key: []byte("k"), Value: []byte("v"), Headers: []Header{{Key: "a", Value: []byte("b")}, {Key: "a"}, {Value: []byte{}}}, Txn: []byte("t")},
		&Link{Sequence: 5, Records: 2, Previous: segment.Pos{Epoch: 3, Seq: 9}},
		"ff4b5201 0d 0700000000000000 05000000 02000000 03000000 0900000000000000 016b 03 01610262 016100 0001 74",
	},
}

func unhex(t testing.TB, text string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestGoldenAttributes(t *testing.T) {
	t.Parallel()
	for _, g := range golden {
		txn := unhex(t, g.txn)
		if got := Rows([]Record{g.record}, g.link)[0].Txn; !bytes.Equal(got, txn) {
			t.Errorf("got %x, want %s", got, g.txn)
		}
		if got, ok := FromRow(segment.Row{Txn: txn, Payload: g.record.Value}); !ok || !reflect.DeepEqual(got, g.record) {
			t.Errorf("%s: got %+v, %v", g.txn, got, ok)
		}
		if got, ok := LinkOf(txn); ok != (g.link != nil) || ok && got != *g.link {
			t.Errorf("%s: got the link %+v, %v", g.txn, got, ok)
		}
	}
}

func TestGoldenSumOfContents(t *testing.T) {
	t.Parallel()
	rows := Rows([]Record{{Offset: 7, Time: 8, AppendTime: true, Key: []byte("k"), Value: []byte("v")}, {}}, &Link{Records: 2})
	if got, want := SumContents(rows), xxhash.Sum64(unhex(t, "01 02000000 01000000 016b 76 02 00000000 00000000")); got != want {
		t.Errorf("got %x, want %x", got, want)
	}
}

func FuzzAttributes(f *testing.F) {
	for _, g := range golden {
		txn := unhex(f, g.txn)
		for n := range len(txn) + 1 {
			f.Add(txn[:n], g.record.Value)
		}
	}
	f.Add(unhex(f, "ff4b5201 04 0000000000000000 ffffffffffffffffff01"), []byte{})
	f.Fuzz(func(t *testing.T, txn, payload []byte) {
		row := segment.Row{Txn: txn, Payload: payload}
		LinkOf(txn)
		r, numbered := FromRow(row)
		if !numbered && (!bytes.Equal(r.Txn, txn) || r.Value == nil || r.Key != nil || r.Offset != -1) {
			t.Fatalf("a row without attributes became %+v", r)
		}
		if forged, _ := FromExplicit(segment.Row{Txn: append([]byte(explicitMark), txn...)}); forged.Transaction != 0 {
			t.Fatalf("a native append joined transaction %d", forged.Transaction)
		}
		// Whatever a Txn looks like, it survives as a native one.
		for _, want := range []Record{r, Native(row)} {
			want.Offset = max(want.Offset, 0)
			stored, ok := FromRow(want.Row())
			explicit, isExplicit := FromExplicit(segment.Row{Txn: want.Explicit(), Payload: want.Value})
			plain := want
			if plain.Transaction = 0; !ok || !isExplicit || stored.Offset != want.Offset || !stored.SameContent(&want) || !explicit.SameContent(&plain) {
				t.Fatalf("%+v became %+v and %+v", want, stored, explicit)
			}
		}
	})
}

func TestPartitionNames(t *testing.T) {
	t.Parallel()
	longest := DefaultPrefix.Stream(strings.Repeat("x", MaxName), 100_000-1)
	if name, n, ok := DefaultPrefix.Parse(longest); !ok || len(name) != MaxName || n != 100_000-1 || segment.CheckStream(longest) != nil {
		t.Errorf("%q is topic %q, partition %d, %v", longest, name, n, ok)
	}
	for _, stream := range []string{"a/0", "topics/a", "topics/a/", "topics//0", "topics/a/01", "topics/a/-1", "topics/a/b/0", "topics/a b/0", "topics/../0", "topics/a/100000"} {
		if DefaultPrefix.Has(stream) || Prefix("").Has(stream) {
			t.Errorf("%q is taken for a partition", stream)
		}
	}
	if err := Prefix(strings.Repeat("p", 60) + "/").CheckName(strings.Repeat("x", MaxName)); !errors.Is(err, ErrName) {
		t.Errorf("a name that does not fit after its prefix: %v", err)
	}
}

func TestPrefixOf(t *testing.T) {
	t.Parallel()
	for stream, want := range map[string]Prefix{
		"topics/t/0": "topics/", "a/b/t/12": "a/b/", "": "", "7": "", "t/7": "", "topics/t/07": "", "topics/t/x7": "", "topics//7": "", "topics/t/7/": "",
	} {
		if got := PrefixOf(stream); got != want {
			t.Errorf("%q: got %q, want %q", stream, got, want)
		}
	}
}

// These bytes are stored. They have no new flag, which release 0.5.0 would refuse.
func TestDistantTimestampEndsTheAttributes(t *testing.T) {
	t.Parallel()
	r := Record{Key: []byte("k"), Value: []byte("v")}
	r.SetTimestamp(1 << 60)
	row := r.Row()
	want := unhex(t, "ff4b5201 01 0000000000000000 016b ff4b5401 0000000000000010")
	if !bytes.Equal(row.Txn, want) || row.Time != 9_223_286_400e9+1<<39 {
		t.Errorf("got %x at %d", row.Txn, row.Time)
	}
	row.Time = 7
	if native, _ := FromRow(row); native.Distant != 0 || len(native.Txn) != 12 {
		t.Errorf("a native transaction ID became %+v", native)
	}
}

func FuzzTimestamps(f *testing.F) {
	edges := []int64{math.MinInt64, -records.MaxMillis - 1, -records.MaxMillis, -1, 0, records.FirstStandIn/1e6 + 1, records.MaxMillis, records.MaxMillis + 1, 1.7e15, 1.7e18, math.MaxInt64}
	for i, millis := range edges {
		f.Add(millis, edges[max(i-1, 0)], []byte("k"))
	}
	f.Fuzz(func(t *testing.T, millis, other int64, key []byte) {
		r := Record{Key: key, Txn: []byte("native")}
		retry := r
		r.SetTimestamp(millis)
		retry.SetTimestamp(other)
		stored, _ := FromRow(r.Row())
		explicit, _ := FromExplicit(segment.Row{Time: r.Time, Txn: r.Explicit()})
		if stored.Timestamp() != millis || explicit.Timestamp() != millis || !stored.SameContent(&retry) {
			t.Errorf("timestamp %d became %+v and %+v", millis, stored, explicit)
		}
		if SumContents([]segment.Row{r.Row()}) != SumContents([]segment.Row{retry.Row()}) {
			t.Error("a retry with another timestamp has another digest")
		}
		if other <= millis && records.LeastRowTime(other) > r.Time {
			t.Errorf("a search from %d misses %d", other, millis)
		}
	})
}
