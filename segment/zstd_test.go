package segment

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestCompressionShortcutsKeepSavings(t *testing.T) {
	noise := make([]byte, 4*zstdBlockMax)
	if _, err := rand.NewChaCha8([32]byte{}).Read(noise); err != nil {
		t.Fatal(err)
	}
	text := base64.StdEncoding.AppendEncode(nil, noise)
	for name, c := range map[string]struct {
		raw    []byte
		random bool
		codec  Codec
	}{
		"noise":            {noise, true, CodecNone},
		"repeated noise":   {bytes.Repeat(noise[:32749], 16), true, CodecZstd},
		"one row of noise": {slices.Concat(make([]byte, 16), noise[:350]), true, CodecNone},
		"one row of text":  {text[:1000], false, CodecZstd},
		"rows of noise":    {slices.Concat(make([]byte, 1500), noise[:50_000]), true, CodecNone},
		"rows of text":     {text[:50_000], false, CodecZstd},
		"rows twice":       {bytes.Repeat(noise[:25_000], 2), true, CodecZstd},
		"a row twice":      {bytes.Repeat(noise[:1000], 2), true, CodecZstd},
		"base64":           {text, false, CodecZstd},
		"noise, then text": {slices.Concat(noise[:zstdBlockMax], text), false, CodecZstd},
	} {
		var meta Chunk
		stored, err := EncodeChunk(new([]byte), &meta, c.raw)
		if err != nil || meta.Codec != c.codec || looksRandom(c.raw, chunkGain) != c.random {
			t.Errorf("%s: codec %s, looks random %t, error %v", name, meta.Codec, looksRandom(c.raw, chunkGain), err)
		}
		if raw, err := DecodeChunk(&meta, stored); err != nil || !bytes.Equal(raw, c.raw) {
			t.Errorf("%s does not decode to its input: %v", name, err)
		}
	}
}

func TestSlightGainsAreKeptOnRequest(t *testing.T) {
	raw, random := make([]byte, 50_000), rand.New(rand.NewPCG(1, 2))
	for i := range raw {
		raw[i] = byte(random.IntN(150)) // 7.2 bits
	}
	if got := len(compressFor(anyGain, nil, raw)); got > len(raw)*93/100 {
		t.Errorf("%d bytes became %d", len(raw), got)
	}
}

func TestSmallWindowCompressesAlike(t *testing.T) {
	var raw []byte
	for i := 0; len(raw) < smallWindow; i++ {
		raw = fmt.Appendf(raw, `{"user":%d,"trace":"%x"}`, i%977, i*i*2654435761)
	}
	for _, size := range []int{1000, zstdBlockMax + 1, smallWindow} {
		if got, want := compress(nil, raw[:size]), newEncoder().EncodeAll(raw[:size], nil); !bytes.Equal(got, want) {
			t.Errorf("%d bytes became %d, want the same %d as with the large window", size, len(got), len(want))
		}
	}
}
