package objread

import "github.com/strandline/strandline/segment"

// verifyWindow is how many bytes VerifyChunks reads at a time, unless a chunk is larger.
const verifyWindow = 8 << 20

// RangeReader returns exactly n bytes of one copy of an object.
type RangeReader func(offset, n int64) ([]byte, error)

// VerifyChunks decodes every chunk of an object, and returns the first error.
func VerifyChunks(f *segment.Footer, read RangeReader) (err error) {
	var window []byte
	var start int64
	for i := range f.Chunks {
		c := &f.Chunks[i]
		if c.Offset < start || c.Offset+c.Stored > start+int64(len(window)) {
			start = c.Offset
			window, err = read(start, max(c.Stored, min(verifyWindow, f.ChunksEnd()-start)))
			if err != nil {
				return err
			}
		}
		if _, err := segment.DecodeChunk(c, window[c.Offset-start:][:c.Stored]); err != nil {
			return err
		}
	}
	return nil
}
