package otlprow

import (
	"encoding/hex"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
)

const (
	// severityWidth aligns the lines of the common levels.
	severityWidth = len("ERROR")
	// absent replaces a missing severity or service, so that the body is always the fourth field.
	absent = '-'
	// maxServiceBytes bounds what is repeated for each record of a resource.
	maxServiceBytes = 256

	red    = "\x1b[31m"
	yellow = "\x1b[33m"
	green  = "\x1b[32m"
	cyan   = "\x1b[36m"
	faint  = "\x1b[2m"
	reset  = "\x1b[0m"
)

// LineOptions adjust the readable line.
type LineOptions struct {
	// RowTime is shown for a record without a time of its own, in nanoseconds since 1970.
	RowTime int64
	// Color adds ANSI colours, and is for terminals only.
	Color bool
}

// AppendLine appends the record as one line without a newline:
//
//	2027-01-04T09:30:00.125Z ERROR web payment failed order=17 reason="card declined" trace_id=5b8e…
//
// Control characters and invalid UTF-8 are escaped in every field.
func (r *Record) AppendLine(dst []byte, options LineOptions) []byte {
	p := painter(options.Color)
	dst = p.end(appendTime(p.start(dst, faint), r.UnixNano(options.RowTime)))

	dst = p.start(append(dst, ' '), severityColor(r.Severity()))
	start := len(dst)
	dst = r.appendSeverity(dst)
	padding := max(severityWidth-(len(dst)-start), 0)
	dst = append(p.end(dst), "      "[:padding+1]...)

	dst = p.end(r.appendService(p.start(dst, cyan)))
	if !r.Body.isBlank() {
		dst = r.appendBody(append(dst, ' '))
	}
	return r.appendDetails(dst, p)
}

// appendSeverity appends the level that filters use. Without one, it appends the sender's text or a dash.
func (r *Record) appendSeverity(dst []byte) []byte {
	if level := r.Severity(); level != 0 {
		return append(dst, level.String()...)
	}
	if len(r.SeverityText) > 0 {
		return appendWord(dst, r.SeverityText)
	}
	return append(dst, absent)
}

// appendService appends the line's service, or a dash.
func (r *Record) appendService(dst []byte) []byte {
	service := r.Service()
	if service.Kind == Empty {
		return append(dst, absent)
	}
	if len(service.bytes) <= maxServiceBytes {
		return service.appendWord(dst)
	}
	if service.Kind == String {
		dst = appendWord(dst, service.bytes[:maxServiceBytes])
	}
	return append(dst, "…"...)
}

// appendBody appends the line's body. Bytes are shown like a string, because they are usually text.
func (r *Record) appendBody(dst []byte) []byte {
	if r.Body.Kind == String || r.Body.Kind == Bytes {
		return printable.AppendName(dst, r.Body.bytes)
	}
	if r.Body.Kind == Empty {
		return dst
	}
	return r.Body.appendWord(dst)
}

// appendDetails appends the event name, the attributes and the trace context, each after a space.
func (r *Record) appendDetails(dst []byte, p painter) []byte {
	if len(r.EventName) > 0 {
		dst = appendWord(p.key(dst, []byte("event_name")), r.EventName)
	}
	dst = r.Attributes.appendWords(dst, p)
	if r.TraceID != nil {
		dst = hex.AppendEncode(p.key(dst, []byte("trace_id")), r.TraceID)
	}
	if r.SpanID != nil {
		dst = hex.AppendEncode(p.key(dst, []byte("span_id")), r.SpanID)
	}
	return dst
}

func (a Attributes) appendWords(dst []byte, p painter) []byte {
	for key, value := range a.All {
		dst = value.appendWord(p.key(dst, key))
	}
	return dst
}

func (v Value) appendWord(dst []byte) []byte {
	switch v.Kind {
	case String:
		return appendWord(dst, v.bytes)
	case Empty, Array, Map:
		start := len(dst)
		dst = v.AppendJSON(dst)
		return append(dst[:start], printable.JSON(dst[start:])...)
	default:
		return v.AppendText(dst)
	}
}

// appendWord quotes text that could be taken for several fields, or for none.
func appendWord(dst, text []byte) []byte {
	needsQuotes := len(text) == 0
	for _, c := range text {
		if c <= ' ' || c == '"' || c == '=' {
			needsQuotes = true
			break
		}
	}
	if !needsQuotes {
		return printable.AppendName(dst, text)
	}
	dst = append(dst, '"')
	copied := 0
	for i, c := range text {
		if c == '"' || c == '\\' {
			dst, copied = append(printable.AppendName(dst, text[copied:i]), '\\'), i
		}
	}
	return append(printable.AppendName(dst, text[copied:]), '"')
}

// appendTime writes UTC with milliseconds. The standard library has a fast path for RFC 3339 only in whole seconds.
func appendTime(dst []byte, unixNano int64) []byte {
	at := time.Unix(0, unixNano).UTC()
	dst = at.AppendFormat(dst, time.RFC3339)
	millis := at.Nanosecond() / int(time.Millisecond)
	return append(dst[:len(dst)-len("Z")], '.', byte('0'+millis/100), byte('0'+millis/10%10), byte('0'+millis%10), 'Z')
}

func severityColor(level Severity) string {
	switch {
	case level >= Error:
		return red
	case level >= Warn:
		return yellow
	case level >= Info:
		return green
	default:
		return faint
	}
}

// painter writes colour codes if it is true.
type painter bool

func (p painter) start(dst []byte, color string) []byte {
	if !p {
		return dst
	}
	return append(dst, color...)
}

func (p painter) end(dst []byte) []byte { return p.start(dst, reset) }

func (p painter) key(dst, name []byte) []byte {
	dst = p.start(append(dst, ' '), faint)
	return p.end(append(appendWord(dst, name), '='))
}
