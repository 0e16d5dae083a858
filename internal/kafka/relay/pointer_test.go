package relay

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"time"
)

func testPointer() *pointer {
	return &pointer{section: section{start: 1, end: 5000}, offset: 2, length: 2000, runEnd: 3000}
}

func TestPointersNeedAuthentication(t *testing.T) {
	t.Parallel()
	inZones(t, func(t *testing.T, z *zones) {
		for _, frame := range [][]byte{testPointer().frame(), receipt{}.frame()} {
			entry, hop := linkPipes()
			link := z.writers[0].Accept(hop, Peer{Zone: "b", Pointers: true})
			_, _ = entry.Write(frame)
			if _, err := io.ReadAll(link); !errors.Is(err, errEarlyFrame) {
				t.Errorf("got %v", err)
			}
		}
		z.want(0, 0, 0)
	})
}

func FuzzPointersAndReceipts(f *testing.F) {
	f.Add(testPointer().frame()[sizeBytes:])
	f.Add(receipt{1, 2, time.Second}.frame()[sizeBytes:])
	f.Add(slices.Concat(testMessage(1, 1)...))
	f.Fuzz(func(t *testing.T, body []byte) {
		if p, err := parsePointer(body); err == nil {
			inside := p.start <= p.offset && p.offset+sealedBytes(p.length) <= p.end && p.end <= maxObjectBytes
			if !inside || !bytes.Equal(p.frame()[sizeBytes:], body) {
				t.Fatalf("accepted %+v", p)
			}
		}
		if r, err := parseReceipt(body); err == nil && !bytes.Equal(r.frame()[sizeBytes:], body) {
			t.Fatalf("accepted %+v", r)
		}
		if id, ok := parseProduce(body); ok && !bytes.HasPrefix(body[clientIDAt:], id) {
			t.Fatalf("the client ID is %q", id)
		}
	})
}
