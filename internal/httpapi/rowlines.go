package httpapi

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"unsafe"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// noTime is of rows that say none: they get the time of their append. A row may not say
// it, for no time that JSON has lies there.
const noTime = localtier.NoTime

// rowBytes is what a row takes beside its payload.
const rowBytes = int64(unsafe.Sizeof(segment.Row{}))

// rowsOf is a body's rows. What splitting and appending it takes counts in held: the rows, once
// more the body, for the frames that the log makes of it, and of NDJSON once again, for
// payloads that are written otherwise there. each, if set, gets every row and may keep a copy.
func rowsOf(d *rowformat.Decoder, body []byte, held *room, each func(*segment.Row) error) ([]segment.Row, error) {
	most, err := countRecords(d, body)
	if err != nil {
		return nil, err
	}
	stored := int64(len(body)) + int64(most)*int64(len(d.Txn))
	if stored > MaxBodyBytes {
		return nil, fmt.Errorf("%w: with txn in each, the rows exceed %d bytes; split them across several requests", errTooManyRows, MaxBodyBytes)
	}
	extra := int64(most)*rowBytes + stored
	if d.Format == rowformat.Envelope || d.Format == rowformat.JSON {
		extra += int64(len(body))
	}
	if each != nil {
		extra += 2 * int64(most) * rowBytes // in slices that grow
	}
	if err := held.grow(held.held + extra); err != nil {
		return nil, err
	}
	return decodeRows(d, body, most, each)
}

func countRows(body []byte) (int, error) {
	lines := bytes.Count(body, []byte{'\n'})
	if len(body) > 0 && body[len(body)-1] != '\n' {
		lines++
	}
	switch {
	case lines == 0:
		return 0, fmt.Errorf("%w: the body has no rows; send one row per line", broker.ErrInvalid)
	case lines > MaxRows:
		return 0, fmt.Errorf("%w: %d rows; the limit is %d per request, so split them across several", errTooManyRows, lines, MaxRows)
	}
	return lines, nil
}

// countRecords returns an upper bound of a body's rows.
func countRecords(d *rowformat.Decoder, body []byte) (int, error) {
	split := splitterOf(d, body)
	byLine := d.Format == rowformat.Lines || d.Format == rowformat.Envelope
	mayEndInCR := split.Objects && bytes.Contains(body, []byte("\r{"))
	if byLine && !mayEndInCR {
		return countRows(body)
	}
	for n := range MaxRows + 1 {
		if _, ok, _ := split.Next(); !ok { // decoding reports the first error
			return n, nil
		}
	}
	return 0, fmt.Errorf("%w: the limit is %d rows per request, so split them across several", errTooManyRows, MaxRows)
}

func splitterOf(d *rowformat.Decoder, body []byte) rowformat.Splitter {
	split := d.Splitter()
	split.Add(body)
	split.Close()
	return split
}

func decodeRows(d *rowformat.Decoder, body []byte, most int, each func(*segment.Row) error) ([]segment.Row, error) {
	rows, n := make([]segment.Row, most), 0
	for split := splitterOf(d, body); ; {
		record, ok, err := split.Next()
		switch {
		case err != nil:
			return nil, badRecord(d, body, split.Place(), err)
		case !ok && n == 0:
			return nil, fmt.Errorf("%w: the body has no rows; send at least one", broker.ErrInvalid)
		case !ok:
			return rows[:n], nil
		}
		if ok, err = d.DecodeRecord(record, &rows[n]); err != nil {
			return nil, badRecord(d, body, record.Place(), err)
		} else if !ok {
			continue
		}
		if each != nil {
			if err := each(&rows[n]); err != nil {
				return nil, fmt.Errorf("%s: %w; no rows were stored", record.Place(), err)
			}
		}
		n++
	}
}

// badRecord names another format only where that format can help.
func badRecord(d *rowformat.Decoder, body []byte, at rowformat.Place, err error) error {
	if errors.Is(err, segment.ErrName) {
		return fmt.Errorf("%s: %w; no rows were stored", at, err)
	}
	hint := ""
	switch encoding := rowformat.Sniff(body); {
	case encoding != "":
		err, hint = fmt.Errorf("the body looks like %s", encoding), "; send UTF-8 text, and declare gzip or zstd compression in Content-Encoding"
	case errors.Is(err, rowformat.ErrAmbiguous):
		hint = "; set format=json to store each JSON value, format=envelope to store its payload field, or format=lines (text/plain) to store each line"
	case errors.Is(err, rowformat.ErrNeedsJSON):
		hint = "; set format=json to store each JSON value or array element whole"
	case d.Detect && d.Format == rowformat.Envelope && d.TimeField == "":
		hint = "; set format=lines (text/plain) to store each line as it is"
	}
	return fmt.Errorf("%w: %s: %w; no rows were stored%s", broker.ErrInvalid, at, err, hint)
}

// parseRows reads one stream's rows of a multi-stream body: exactly one per line, as envelopes or
// payloads. Rows refer to the body, and may change it. Errors number the lines from first.
func parseRows(rows []segment.Row, ndjson bool, body []byte, first int) (assumedUTC bool, _ error) {
	d := rowformat.Decoder{Format: rowformat.Lines}
	if ndjson {
		d.Format = rowformat.Envelope
	}
	for n := range rows {
		var line []byte
		line, body, _ = bytes.Cut(body, []byte{'\n'})
		if ok, err := d.Decode(line, &rows[n]); !ok {
			return false, fmt.Errorf("%w: line %d: %w; send text/plain to store JSON lines as they are", broker.ErrInvalid, first+n, cmp.Or(err, errors.New("not a row")))
		}
	}
	return d.AssumedUTC, nil
}
