package export

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klauspost/compress/snappy"
)

func TestFragmentsFormOneSnappyBlock(t *testing.T) {
	noise := make([]byte, 5*fragmentBytes+7)
	_, err := rand.NewChaCha8([32]byte{}).Read(noise)
	wantErr(t, err, nil)
	text := bytes.Repeat([]byte("one more row\n"), fragmentBytes)
	pages := [][]byte{nil, noise[:1], noise[:fragmentBytes], noise, text, slices.Concat(noise, text), slices.Concat(text, noise)}
	var block []byte
	for i, page := range pages {
		block, err = new(fastSnappy).Encode(block, page)
		wantErr(t, err, nil)
		got, err := snappy.DecodeStrict(nil, block)
		wantErr(t, err, nil)
		if !bytes.Equal(got, page) {
			t.Errorf("page %d decodes to other bytes", i)
		}
		if len(page) >= len(text) && len(block) > len(page)-len(text)*3/4 {
			t.Errorf("page %d has %d bytes, and its block %d", i, len(page), len(block))
		}
	}
}
