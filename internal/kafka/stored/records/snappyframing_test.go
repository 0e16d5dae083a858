package records

import (
	"bytes"
	"testing"

	"github.com/klauspost/compress/snappy/xerial"
)

func TestSnappyFramingMatchesXerial(t *testing.T) {
	text := bytes.Repeat([]byte("0123456789"), 10_000)
	for _, size := range []int{0, 1, 32 << 10, 32<<10 + 1, len(text)} {
		if !bytes.Equal(appendSnappy(nil, text[:size]), xerial.Encode(nil, text[:size])) {
			t.Errorf("%d bytes are framed differently", size)
		}
	}
}
