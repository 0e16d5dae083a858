package exportsource

import (
	"compress/flate"
	"encoding/base64"
	"encoding/json"
	"io"
	"strings"
)

// TableBytes estimates the memory that Serve needs for the compressed tables in a request's cursor, which can
// be a thousand times their size. It leaves any fault of the request for Serve to report.
func TableBytes(body []byte) int64 {
	// A table is decompressed into a growing buffer, and then copied.
	const copies = 3
	var req struct {
		Cursor callersCursor `json:"cursor"`
	}
	_ = json.Unmarshal(body, &req) // Serve decompresses nothing after such an error
	size := inflatedBytes(req.Cursor.Streams, maxCallersTableBytes)
	for _, chain := range req.Cursor.Chains {
		if chain != nil {
			size += inflatedBytes(chain.Packed, maxCallersTableBytes-size)
		}
	}
	return copies * size
}

func inflatedBytes(text string, most int64) int64 {
	if text == "" {
		return 0
	}
	r := flate.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(text)))
	n, _ := io.CopyN(io.Discard, r, most) // what precedes an error takes memory too
	return n
}
