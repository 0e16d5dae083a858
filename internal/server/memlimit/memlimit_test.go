package memlimit

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/settle"
)

func TestEveryLimitGivesValidSettings(t *testing.T) {
	for h := Heap(1); h < 1<<50; h *= 4 {
		reader, writer := h.Reader().WithDefaults(), h.Writer(localtier.Config{}, 64)
		if err := errors.Join(reader.Validate(), writer.Validate(), h.Store().Validate(), h.Settler(settle.Config{}).Validate()); err != nil {
			t.Errorf("%d bytes: %v", h, err)
		}
		if idle := 2*64*writer.WAL.SpareBufferBytes + reader.TotalBytes; h >= 64<<20 && idle > int64(h)/2 {
			t.Errorf("%d of %d bytes are for spare buffers and read-ahead", idle, h)
		}
	}
	for _, h := range []Heap{0, Of(3 << 30)} {
		if c := h.Reader(); c.TotalBytes != coldload.DefaultTotalBytes || c.MemoryBytes != coldload.DefaultMemoryBytes {
			t.Errorf("%d bytes: %+v, want the defaults", h, c)
		}
	}
}
