package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"

	"github.com/schollz/progressbar/v3"

	"github.com/strandline/strandline/internal/base/textfile"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/segment"
)

// decoder validates the flags that describe the input.
func (o *appendFlags) decoder(args []string) (d rowformat.Decoder, err error) {
	d = rowformat.Decoder{KeyField: o.keyField, TimeField: o.timeField, Txn: []byte(o.txn)}
	if err := rowformat.CheckPath(o.keyField); err != nil {
		return d, usage("--key-field: %w", err)
	}
	if err := rowformat.CheckPath(o.timeField); err != nil {
		return d, usage("--time-field: %w", err)
	}
	switch d.Format, err = rowformat.ParseInput(o.format); {
	case err != nil:
		return d, usage("--format %q: %w", o.format, err)
	case o.timeField != "" && (d.Format == rowformat.Raw || d.Format == rowformat.Envelope):
		return d, usage("--time-field needs --format lines or json")
	case o.keyField != "" && d.Format == rowformat.Raw:
		return d, usage("--key-field cannot be used with --format raw; give a STREAM")
	case o.keyField != "" && o.strict:
		return d, nil
	case o.keyField != "":
		if err := segment.CheckStream(o.defaultStream); err != nil {
			return d, usage("--default-stream: %w", err)
		}
		d.DefaultKey = o.defaultStream
		return d, nil
	}
	d.Key = []byte(args[0])
	return d, segment.CheckStream(args[0])
}

// appendSource is the input of append, with its progress bar and warnings.
type appendSource struct {
	text    io.Reader // after decoding
	counted countedInput
	file    *os.File // nil for standard input

	stderr   io.Writer
	bar      *progressbar.ProgressBar
	sniff    bool // an encoding is probably a mistake
	verbatim bool // the lines of standard input are stored as they are
	onlyText bool // no format was named, so a NUL byte is an error
	notedUTC bool

	checkLines bool   // the input may be split into lines by mistake
	firstLines []byte // for that check
}

// countedInput is read by one goroutine while another draws the progress.
type countedInput struct {
	io.Reader
	bytes atomic.Int64
}

func (c *countedInput) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (a *rowCommands) openAppendSource(path string, o *appendFlags) (*appendSource, error) {
	raw := o.format == string(rowformat.Raw)
	plainLines := o.format == string(rowformat.Lines) && o.keyField == "" && o.timeField == ""
	in := &appendSource{counted: countedInput{Reader: a.in}, stderr: a.err, checkLines: plainLines && !o.formatGiven}
	in.verbatim = path == "" && plainLines && o.formatGiven
	in.onlyText = plainLines && !o.formatGiven
	in.sniff = path == "" && !raw && !in.verbatim
	size := int64(-1)
	if path != "" && path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("--file: %w", err)
		}
		in.file, in.counted.Reader = file, file
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
			size = info.Size()
		}
	}
	in.text, in.bar = &in.counted, a.progress(size, "appending")
	in.bar.StartWithoutRender() // or the first rate is measured from the first update
	switch {
	case raw, in.verbatim:
	case path != "":
		in.text = rowformat.DecodeFile(in.text)
	default:
		in.text = textfile.NewReader(in.text)
	}
	return in, nil
}

func (in *appendSource) close() {
	_ = in.bar.Finish() // a bar that cannot be drawn is no reason to fail
	if in.file != nil {
		_ = in.file.Close() // it was only read
	}
}

func (in *appendSource) Text() io.Reader { return in.text }

func (in *appendSource) Decoded(d *rowformat.Decoder) {
	in.noteAssumedUTC(d)
	_ = in.bar.Set64(in.counted.bytes.Load()) // as in close
}

// Inspect refuses or warns of input that is probably not in the chosen format.
func (in *appendSource) Inspect(head []byte, records []rowformat.Record) error {
	if err := in.refuseEncoded(head); err != nil {
		return err
	}
	if err := in.refuseNUL(head, records); err != nil {
		return err
	}
	if in.verbatim && textfile.HasUTF16Mark(head) {
		in.warn("standard input starts with a byte order mark of UTF-16, but --format lines stores its bytes as they are; add --file - to convert it")
	}
	in.warnOfLines(records)
	return nil
}

func (in *appendSource) refuseEncoded(head []byte) error {
	encoding := rowformat.Sniff(head)
	if !in.sniff || encoding == "" {
		return nil
	}
	advice := "use --file PATH or --file - to decode it"
	if command := encoding.Converter(); command != "" {
		advice = fmt.Sprintf("pipe the output of %q into --file -", command)
	}
	return fmt.Errorf("standard input looks like %s; %s, or use --format raw to store it as one row, or --format lines to split it as it is", encoding, advice)
}

// refuseNUL also refuses the lines that were read together with the bad one. In UTF-16, those are broken too,
// although they can lack a NUL.
func (in *appendSource) refuseNUL(head []byte, records []rowformat.Record) error {
	if !in.onlyText || len(records) == 0 {
		return nil
	}
	line := rowformat.LineWithNUL(head)
	if i := slices.IndexFunc(records, func(r rowformat.Record) bool { return rowformat.LineWithNUL(r.Data) > 0 }); i >= 0 {
		line = records[i].Line
	}
	if line == 0 {
		return nil
	}
	unsent := "none of its lines was appended"
	if first := records[0].Line; first > 1 {
		unsent = fmt.Sprintf("the lines from %d on were not appended", first)
	}
	return fmt.Errorf("line %d: %w; %s; convert it, as with iconv -f UTF-16LE -t UTF-8, or use --format lines to split it as it is, or --format raw to store it as one row",
		line, rowformat.ErrNUL, unsent)
}

// warnOfLines collects lines across chunks, because a pipe may deliver them one by one.
func (in *appendSource) warnOfLines(lines []rowformat.Record) {
	if !in.checkLines {
		return
	}
	for _, line := range lines {
		in.firstLines = append(append(in.firstLines, line.Data[:min(len(line.Data), rowformat.IndentedBytes)]...), '\n')
		if in.checkLines = len(in.firstLines) < rowformat.IndentedBytes; !in.checkLines {
			break
		}
	}
	switch {
	case rowformat.IsIndentedJSON(in.firstLines):
		in.warn("the input looks like indented JSON, but each line becomes a row; " +
			"use --format json to store each value or array element whole, or --format lines to silence this warning")
	case rowformat.HasCRLineEnds(in.firstLines):
		in.warn(`line 1 contains a CR, but only LF ends a row; convert CR line ends with tr '\r' '\n', or use --format lines to silence this warning`)
	default:
		return
	}
	in.checkLines = false
}

func (in *appendSource) warn(text string) {
	_ = in.bar.Clear() // as in close
	fmt.Fprintln(in.stderr, "strandline: warning:", text)
}

func (in *appendSource) noteAssumedUTC(d *rowformat.Decoder) {
	if d.AssumedUTC && !in.notedUTC {
		in.notedUTC = true
		_ = in.bar.Clear() // as in close
		fmt.Fprintf(in.stderr, "strandline: times without a zone in field %q are taken as UTC\n", cmp.Or(d.TimeField, "ts"))
	}
}
