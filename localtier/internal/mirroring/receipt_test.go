package mirroring

import (
	"bytes"
	"testing"
)

func TestDamagedReceiptIsIgnored(t *testing.T) {
	t.Parallel()
	want := Receipt{7, "session"}
	b := want.Encode()
	if got := decodeReceipt(append(want.Encode(), "rest"...)); got == nil || *got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for i := range b {
		flipped := bytes.Clone(b)
		flipped[i] ^= 1
		if decodeReceipt(flipped) != nil || decodeReceipt(b[:i]) != nil {
			t.Errorf("damage at byte %d went unnoticed", i)
		}
	}
}

func FuzzDecodeReceipt(f *testing.F) {
	f.Add(Receipt{7, "session"}.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if r := decodeReceipt(b); r != nil && !bytes.HasPrefix(b, r.Encode()) {
			t.Errorf("%x was decoded as %+v", b, r)
		}
	})
}
