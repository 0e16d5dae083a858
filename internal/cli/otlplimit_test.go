package cli

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/encoding/protowire"
)

func TestOTLPBodyLimit(t *testing.T) {
	// The padding is an unknown field, which is cheap to decode. It exceeds the limit for appends.
	large := protowire.AppendBytes(protowire.AppendTag(nil, 99, protowire.BytesType), make([]byte, 33<<20))
	for _, c := range []struct {
		limit, encoding string
		body            []byte
		want            int
	}{
		{"34MiB", "identity", large, http.StatusOK},
		{"1KiB", "zstd", zstd.EncodeTo(nil, []byte(strings.Repeat("x", 1025))), http.StatusRequestEntityTooLarge},
	} {
		up := startUp(t, t.TempDir(), "--otlp-max-body", c.limit)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, up.url+"/v1/logs", bytes.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header = http.Header{"Content-Type": {"application/x-protobuf"}, "Content-Encoding": {c.encoding}}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		if err := res.Body.Close(); err != nil || res.StatusCode != c.want {
			t.Errorf("limit %s: got %s, %v; want %d", c.limit, res.Status, err, c.want)
		}
	}
}
