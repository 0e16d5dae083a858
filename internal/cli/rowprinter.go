package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"regexp"
	"unicode"
	"unicode/utf8"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/otlp/otlpconvert"
	"github.com/strandline/strandline/internal/rowformat"
)

// rowPrinter prints rows: for people a line of token, stream (each if it is wanted) and
// payload; for machines a JSON object each.
type rowPrinter struct {
	out     *bufio.Writer
	enc     *json.Encoder // nil: for people
	streams bool
	format  rowformat.Format
	escape  bool // the output is for a terminal, not for a program
	logs    rowformat.LogLines

	stream, shown string // the last row's stream, and how it is printed

	hints     io.Writer // receives one hint about binary rows; nil once it has
	sawBinary bool
}

// newRowPrinter prints rows of many streams.
func newRowPrinter(a *app, ndjson bool) *rowPrinter {
	p := newPayloadPrinter(a, ndjson)
	p.streams = true
	return p
}

func newPayloadPrinter(a *app, ndjson bool) *rowPrinter {
	p := &rowPrinter{out: bufio.NewWriterSize(a.out, 256<<10), escape: isTerminal(a.out), format: rowformat.Lines, hints: a.err}
	if ndjson && p.escape {
		p.enc = json.NewEncoder(printable.JSONWriter{Writer: p.out})
	} else if ndjson {
		p.enc = json.NewEncoder(p.out)
	}
	return p
}

func (p *rowPrinter) row(stream string, row *coldload.Row) error {
	if p.enc != nil {
		return p.withToken(tokenOf(row), stream, row)
	}
	return p.withToken("", stream, row)
}

func (p *rowPrinter) withToken(token, stream string, row *coldload.Row) error {
	if p.enc != nil {
		l := httpapi.LineOf(stream, row)
		l.Token = token
		return written(p.enc.Encode(l))
	}
	if p.format == rowformat.Logs {
		_, err := p.out.Write(p.logs.Append(p.out.AvailableBuffer(), stream, &row.Row))
		return written(err)
	}
	payload, err := p.format.Render(row.Payload, otlpconvert.JSON)
	if err != nil {
		return firstOf(p.flush(), fmt.Errorf("row %s of %q: %w; use another --format", row.Pos(), stream, err))
	}
	if p.escape && p.format == rowformat.Lines && isBinary(payload) {
		payload, p.sawBinary = printable.AppendName(nil, payload), true
	}
	if p.escape && (p.format == rowformat.JSON || p.format == rowformat.OTLPJSON) {
		payload = printable.JSON(payload)
	}
	if token != "" {
		_, _ = p.out.WriteString(token + "\t") // a bufio.Writer keeps its first error for the last write
	}
	return p.line(stream, payload)
}

// verbatim reports whether printing a row is the same as calling line.
func (p *rowPrinter) verbatim() bool {
	plainLines := p.format == rowformat.Lines && !p.escape
	return p.enc == nil && (plainLines || p.format == rowformat.Raw)
}

// line prints a payload, after its stream if the rows are of many.
func (p *rowPrinter) line(stream string, payload []byte) error {
	if p.streams {
		if stream != p.stream {
			p.stream, p.shown = stream, printable.Name(stream)
		}
		_, _ = p.out.WriteString(p.shown) // a bufio.Writer keeps its first error for the last write
		_ = p.out.WriteByte('\t')
	}
	return p.payload(payload)
}

func (p *rowPrinter) payload(payload []byte) error {
	if _, err := p.out.Write(payload); err != nil || p.format == rowformat.Raw {
		return written(err)
	}
	return written(p.out.WriteByte('\n'))
}

// flush prints a hint after the rows, where it does not scroll out of view.
func (p *rowPrinter) flush() error {
	err := p.out.Flush()
	if p.sawBinary && p.hints != nil {
		fmt.Fprintln(p.hints, "strandline: binary rows were escaped for the terminal; use --format logs to read OTLP log records, or a pipe or --ndjson for the exact bytes")
		p.hints = nil
	}
	return written(err)
}

func written(err error) error {
	if err != nil {
		return fmt.Errorf("write: %w", err)
	}
	return nil
}

// wantsColor follows https://no-color.org.
func wantsColor() bool { return os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb" }

// colorSequence sets the colour or style of text, as some programs do in their logs.
var colorSequence = regexp.MustCompile("\x1b\\[[0-9;]*m")

// isBinary reports whether a payload has anything but UTF-8 text, white space and colours.
func isBinary(payload []byte) bool {
	if bytes.IndexByte(payload, '\x1b') >= 0 {
		payload = colorSequence.ReplaceAll(payload, nil)
	}
	isCommand := func(r rune) bool { return unicode.IsControl(r) && r != '\t' && r != '\n' && r != '\r' }
	return !utf8.Valid(payload) || bytes.ContainsFunc(payload, isCommand)
}
