package rowformat

import (
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/otlp/otlprow"
	"github.com/strandline/strandline/segment"
)

// LogLines prints rows in the format Logs.
type LogLines struct {
	Streams bool // each line starts with its stream and a tab
	Color   bool // for terminals only
}

// Append appends a line for each OTLP log record in a row. Any other row becomes one line of escaped text.
func (l LogLines) Append(dst []byte, stream string, row *segment.Row) []byte {
	logs, err := otlprow.Parse(row.Payload)
	if err != nil {
		return append(printable.AppendName(l.appendStream(dst, stream), row.Payload), '\n')
	}
	for record := range logs.Records {
		dst = record.AppendLine(l.appendStream(dst, stream), otlprow.LineOptions{RowTime: row.Time, Color: l.Color})
		dst = append(dst, '\n')
	}
	return dst
}

func (l LogLines) appendStream(dst []byte, stream string) []byte {
	if !l.Streams {
		return dst
	}
	return append(append(dst, printable.Name(stream)...), '\t')
}
