package otlprow

import (
	"bytes"
	"fmt"
	"strconv"
)

// Severity is one of OpenTelemetry's 24 levels. Zero means that a record has none.
type Severity uint8

// Each of these starts a range of four levels, such as Warn to WARN4.
const (
	Trace Severity = 1 + levelsPerRange*iota
	Debug
	Info
	Warn
	Error
	Fatal
)

const (
	levelsPerRange = 4
	maxSeverity    = Fatal + levelsPerRange - 1
)

var severityNames = [maxSeverity + 1]string{
	"", "TRACE", "TRACE2", "TRACE3", "TRACE4", "DEBUG", "DEBUG2", "DEBUG3", "DEBUG4", "INFO", "INFO2", "INFO3", "INFO4",
	"WARN", "WARN2", "WARN3", "WARN4", "ERROR", "ERROR2", "ERROR3", "ERROR4", "FATAL", "FATAL2", "FATAL3", "FATAL4",
}

// String returns OpenTelemetry's short name, such as WARN or ERROR2, which ParseSeverity accepts. It is empty for zero.
func (s Severity) String() string {
	if s > maxSeverity {
		return strconv.Itoa(int(s))
	}
	return severityNames[s]
}

// ParseSeverity reads the level of a filter: a name in any case, or a number from 1 to 24.
func ParseSeverity(name string) (Severity, error) {
	if level := severityOfText([]byte(name)); level != 0 {
		return level, nil
	}
	invalid := fmt.Errorf("%q is not a severity; use trace, debug, info, warn, error, fatal or a number from 1 to %d", name, maxSeverity)
	number, err := strconv.Atoi(name)
	if err != nil {
		return 0, invalid
	}
	if number < 1 || number > int(maxSeverity) {
		return 0, invalid
	}
	return Severity(number), nil
}

// Severity returns the record's level: its number if that is valid, otherwise the level that its text names.
func (r *Record) Severity() Severity { return severityOf(r.SeverityNumber, r.SeverityText) }

// HasSeverity reports whether a payload is OTLP logs with a record at this level or above.
// It reads only the severity fields of a row that does not match.
func HasSeverity(payload []byte, least Severity) bool {
	return reachesSeverity(payload, least) && checker{}.isValid(payload, requestMessage, 0)
}

// LacksSeverity reports whether no record with a severity can be found in a payload. It too reads only those fields.
func LacksSeverity(payload []byte) bool { return !reachesSeverity(payload, Trace) }

func reachesSeverity(payload []byte, least Severity) bool {
	for message := range (Row{payload: payload}).encodedRecords {
		var number int32
		var text []byte
		for f := (fields{message: message}); f.next(); {
			switch f.number {
			case recordSeverityNumber:
				number = int32(f.integer)
			case recordSeverityText:
				text = f.bytes
			}
		}
		if severityOf(number, text) >= least {
			return true
		}
	}
	return false
}

func severityOf(number int32, text []byte) Severity {
	if 1 <= number && number <= int32(maxSeverity) {
		return Severity(number)
	}
	return severityOfText(text)
}

// severityOfText knows OpenTelemetry's names, and those of syslog and the common logging libraries,
// with the levels of the example mappings in OpenTelemetry's logs data model.
// It ignores numbers, because libraries count in different directions.
func severityOfText(text []byte) Severity {
	var buffer [len("INFORMATIONAL")]byte
	text = bytes.TrimSpace(text)
	if len(text) == 0 || len(text) > len(buffer) {
		return 0
	}
	name := buffer[:len(text)]
	for i, c := range text {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		name[i] = c
	}
	switch string(name) {
	case "TRACE", "TRC", "T", "VERBOSE", "VRB", "V", "FINEST":
		return Trace
	case "DEBUG", "DBG", "D", "FINER":
		return Debug
	case "FINE":
		return Debug + 1
	case "CONFIG":
		return Debug + 2
	case "INFO", "INF", "I", "INFORMATION", "INFORMATIONAL":
		return Info
	case "NOTICE":
		return Info + 1
	case "WARN", "WRN", "W", "WARNING":
		return Warn
	case "ERROR", "ERR", "E", "SEVERE":
		return Error
	case "CRIT", "DPANIC":
		return Error + 1
	case "ALERT", "PANIC":
		return Error + 2
	case "FATAL", "FTL", "F", "EMERGENCY", "EMERG", "CRITICAL": // .NET's and Python's highest level; syslog writes CRIT
		return Fatal
	}
	for level, known := range severityNames {
		if string(name) == known {
			return Severity(level)
		}
	}
	return 0
}
