package rowformat

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
)

// IndentedBytes is how much of the input IsIndentedJSON uses.
const IndentedBytes = 4 << 10

// IsIndentedJSON reports whether input starts with a JSON object or array that continues past its
// first line. The Lines format would cut it into rows that are not JSON.
func IsIndentedJSON(head []byte) bool {
	head = bytes.TrimSpace(trimBOM(head[:min(len(head), IndentedBytes)]))
	if len(head) == 0 || head[0] != '{' && head[0] != '[' {
		return false
	}
	first, _, more := bytes.Cut(head, []byte{'\n'})
	first = bytes.TrimSpace(first)
	if last := first[len(first)-1]; !more || last != '{' && last != '[' && last != ',' {
		return false // so JSON lines cost no parsing
	}
	var value json.RawMessage
	err := json.NewDecoder(bytes.NewReader(head)).Decode(&value)
	return errors.Is(err, io.ErrUnexpectedEOF) || len(value) > len(first)
}

// HasCRLineEnds reports whether the first line of input continues after a CR. The Lines format
// would store such lines as one row.
func HasCRLineEnds(head []byte) bool {
	first, _, _ := bytes.Cut(head[:min(len(head), IndentedBytes)], []byte{'\n'})
	return bytes.IndexByte(trimLineEnd(first), '\r') >= 0
}
