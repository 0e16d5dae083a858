package segment

import (
	"slices"
	"testing"
)

const twoPositions = "\x04" + "\x01\x00\x02\xac\x02\x26\x01" + "\x01\x03\x01\x05\x01\x02"

func TestPositionsBytes(t *testing.T) {
	want := []Position{
		{Chain: Chain{Epoch: 1}, Term: 2, First: 300, Rows: 38, Repeated: true},
		{Chain: Chain{Epoch: 1, Shard: 3}, Term: 1, First: 5, Rows: 1, Pending: true},
	}
	if got := AppendPosition(AppendPosition(BeginPositions(nil, 4), &want[0]), &want[1]); string(got) != twoPositions {
		t.Errorf("encoded %q", got)
	}
	got := make([]Position, 2)
	if shards, ok := DecodePositions([]byte(twoPositions), got); !ok || shards != 4 || !slices.Equal(got, want) {
		t.Errorf("decoded %d shards, %+v, %t", shards, got, ok)
	}
	for n := range len(twoPositions) {
		if _, ok := DecodePositions([]byte(twoPositions[:n]), got); ok {
			t.Errorf("the first %d bytes were accepted", n)
		}
	}
	if _, ok := DecodePositions([]byte(twoPositions), got[:1]); ok {
		t.Error("a surplus position was accepted")
	}
}

func FuzzDecodePositions(f *testing.F) {
	f.Add([]byte(twoPositions))
	f.Fuzz(func(t *testing.T, body []byte) {
		got, again := make([]Position, 2), make([]Position, 2)
		shards, ok := DecodePositions(body, got)
		if !ok {
			return
		}
		body = AppendPosition(AppendPosition(BeginPositions(nil, shards), &got[0]), &got[1])
		if n, ok := DecodePositions(body, again); !ok || n != shards || !slices.Equal(got, again) {
			t.Errorf("%+v became %+v", got, again)
		}
	})
}
