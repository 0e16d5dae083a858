package segment

import (
	"bytes"
	"testing"
)

func TestTinyChunksAreNotCompressed(t *testing.T) {
	for size, want := range map[int]Codec{minCompressed - 1: CodecNone, minCompressed: CodecZstd} {
		var meta Chunk
		raw := make([]byte, size)
		stored, err := EncodeChunk(new([]byte), &meta, raw)
		if err != nil || meta.Codec != want {
			t.Errorf("%d bytes: codec %s, want %s; error %v", size, meta.Codec, want, err)
		}
		if got, err := DecodeChunk(&meta, stored); err != nil || !bytes.Equal(got, raw) {
			t.Errorf("%d bytes do not decode to the input: %v", size, err)
		}
	}
}
