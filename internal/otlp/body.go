package otlp

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// readBody is the request's body, decompressed, within the bounds of one request and of all.
func readBody(w http.ResponseWriter, req *http.Request, mine *share) ([]byte, error) {
	plain := http.MaxBytesReader(w, networkBody{req.Body}, mine.body)
	first := int64(firstRead)
	in, err := decompressor(req.Header.Values("Content-Encoding"), plain)
	if err != nil {
		return nil, err
	}
	if in == io.Reader(plain) && req.ContentLength >= 0 {
		if req.ContentLength > mine.body {
			return nil, bodyTooLarge(mine.body)
		}
		first = req.ContentLength + 1 // so that its end is seen without growing
	}
	if c, ok := in.(*zstd.Decoder); ok {
		defer c.Close()
	}
	return readPart(in, first, mine)
}

// readPart reads to the end, and says what is the matter in a way that has a verdict.
func readPart(in io.Reader, first int64, mine *share) ([]byte, error) {
	body, err := readAll(in, first, mine)
	if err != nil {
		return nil, bodyFault(err)
	}
	return body, nil
}

// errIncomplete means that the body stalled or its connection broke. The records may be valid,
// so the sender must get a status that it retries.
var errIncomplete = errors.New("the body did not arrive completely; send the request again")

// networkBody tells a connection's errors from a decompressor's.
type networkBody struct{ io.ReadCloser }

func (b networkBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %w", errIncomplete, err)
	}
	return n, err
}

func bodyTooLarge(limit int64) error {
	return tooLarge("the body is larger than %d bytes; send fewer records at once, or raise the server's --otlp-max-body", limit)
}

// decompressor undoes one Content-Encoding. Its memory is bounded: gzip has a window of
// 32 KiB, zstd is told.
func decompressor(encodings []string, in io.Reader) (io.Reader, error) {
	if len(encodings) == 0 {
		return in, nil
	}
	if len(encodings) == 1 {
		switch strings.ToLower(strings.TrimSpace(encodings[0])) {
		case "", "identity":
			return in, nil
		case "gzip":
			out, err := gzip.NewReader(in)
			if err != nil {
				return nil, bodyFault(err)
			}
			return out, nil
		case "zstd":
			out, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
				zstd.WithDecoderMaxWindow(8<<20), zstd.WithDecoderMaxMemory(MaxBodyBytes))
			if err != nil {
				return nil, bodyFault(err)
			}
			return out, nil
		}
	}
	return nil, &refusal{http.StatusUnsupportedMediaType, fmt.Sprintf("content encoding %.100q: use gzip, zstd, or none", encodings)}
}

func bodyFault(err error) error {
	var over *http.MaxBytesError
	var no *refusal
	switch {
	case errors.As(err, &over):
		return bodyTooLarge(over.Limit)
	case errors.As(err, &no), errors.Is(err, errBusy), errors.Is(err, errIncomplete):
		return err
	}
	return malformed("read the body: %v", err)
}

// firstRead is what a body of unknown length is given first.
const firstRead = 64 << 10

// readAll reads to the end, and takes memory as it grows.
func readAll(in io.Reader, first int64, mine *share) ([]byte, error) {
	if err := mine.grow(first); err != nil {
		return nil, err
	}
	buf := make([]byte, 0, first)
	for {
		n, err := in.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		switch {
		case int64(len(buf)) > mine.body:
			return nil, bodyTooLarge(mine.body)
		case errors.Is(err, io.EOF):
			return buf, nil
		case err != nil:
			return nil, err
		}
		if len(buf) == cap(buf) {
			more := min(int64(cap(buf)), mine.body+1-int64(cap(buf)))
			if err := mine.grow(more); err != nil {
				return nil, err
			}
			buf = append(make([]byte, 0, int64(cap(buf))+more), buf...)
		}
	}
}
