package export

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// filterBytes is the size of one read of a data file.
const filterBytes = 4 << 20

// filterNDJSON copies the kept lines byte for byte. It never holds a long line, whose start identifies its row.
func filterNDJSON(file *io.SectionReader, f *rowFilter, out io.Writer) error {
	in := bufio.NewReaderSize(file, int(min(file.Size()+1, filterBytes)))
	kept := bufio.NewWriterSize(cmp.Or(out, io.Discard), writeBytes)
	for keep, continued := false, false; ; {
		piece, err := in.ReadSlice('\n')
		atEnd, more := errors.Is(err, io.EOF), errors.Is(err, bufio.ErrBufferFull)
		if err != nil && !atEnd && !more {
			return err
		}
		if !continued {
			if keep, err = keepsLine(f, piece); err != nil {
				return err
			}
		}
		if keep {
			if _, err := kept.Write(piece); err != nil {
				return err
			}
		}
		if atEnd {
			return kept.Flush()
		}
		continued = more
	}
}

func keepsLine(f *rowFilter, line []byte) (bool, error) {
	if rest, ok := bytes.CutPrefix(line, []byte(`{"stream":"`)); ok {
		stream, rest, _ := bytes.Cut(rest, []byte(`"`))
		position, ok := bytes.CutPrefix(rest, []byte(`,"position":"`))
		if ok && len(position) > len(zeroPosition) && bytes.IndexByte(stream, '\\') < 0 {
			return f.keeps(stream, position[:len(zeroPosition)])
		}
	}
	if len(bytes.TrimSpace(line)) == 0 {
		return true, nil
	}
	stream, position, err := decodeIdentity(line)
	if err != nil {
		return false, fmt.Errorf("row %d: %w", f.kept+f.removed+1, err)
	}
	return f.keeps([]byte(stream), []byte(position))
}

// decodeIdentity reads only as far as it must, because the line may be cut off.
func decodeIdentity(line []byte) (stream, position string, _ error) {
	object := json.NewDecoder(bytes.NewReader(line))
	if _, err := object.Token(); err != nil {
		return "", "", err
	}
	for (stream == "" || position == "") && object.More() {
		key, err := object.Token()
		if err != nil {
			return "", "", err
		}
		switch key {
		case "stream":
			err = object.Decode(&stream)
		case "position":
			err = object.Decode(&position)
		default:
			err = object.Decode(new(json.RawMessage))
		}
		if err != nil {
			return "", "", err
		}
	}
	return stream, position, nil
}
