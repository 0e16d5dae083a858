package export

import (
	"encoding/hex"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/otlp/otlprow"
)

// The columns of --decode otlp. A destination stores only that flag, so changing them needs a new Decoding.
const (
	otlpService = iota
	otlpSeverity
	otlpSeverityNumber
	otlpBody
	otlpTraceID
	otlpSpanID
	otlpAttributes
	otlpResource
	otlpSeverityText
	otlpBodyType
	otlpEventName
	otlpFlags
	otlpObservedTime
	otlpTimeNanos
	otlpObservedNanos
	otlpDropped
	otlpScopeName
	otlpScopeVersion
	otlpScopeAttributes
	otlpScopeSchemaURL
	otlpScopeDropped
	otlpResourceSchemaURL
	otlpResourceDropped
	otlpResourceEntities
)

func otlpFields() []field {
	return []field{
		otlpService:           {name: "service", kind: StringColumn, repeats: true},
		otlpSeverity:          {name: "severity", kind: StringColumn, repeats: true},
		otlpSeverityNumber:    {name: "severity_number", kind: Int64Column},
		otlpBody:              {name: "body", kind: StringColumn},
		otlpTraceID:           {name: "trace_id", kind: StringColumn},
		otlpSpanID:            {name: "span_id", kind: StringColumn},
		otlpAttributes:        {name: "attributes", kind: StringColumn},
		otlpResource:          {name: "resource", kind: StringColumn, repeats: true},
		otlpSeverityText:      {name: "severity_text", kind: StringColumn, repeats: true},
		otlpBodyType:          {name: "body_type", kind: StringColumn, repeats: true},
		otlpEventName:         {name: "event_name", kind: StringColumn},
		otlpFlags:             {name: "flags", kind: Int64Column},
		otlpObservedTime:      {name: "observed_time", kind: TimestampColumn},
		otlpTimeNanos:         {name: "time_unix_nano", kind: Int64Column},
		otlpObservedNanos:     {name: "observed_time_unix_nano", kind: Int64Column},
		otlpDropped:           {name: "dropped_attributes_count", kind: Int64Column},
		otlpScopeName:         {name: "scope_name", kind: StringColumn, repeats: true},
		otlpScopeVersion:      {name: "scope_version", kind: StringColumn, repeats: true},
		otlpScopeAttributes:   {name: "scope_attributes", kind: StringColumn, repeats: true},
		otlpScopeSchemaURL:    {name: "scope_schema_url", kind: StringColumn, repeats: true},
		otlpScopeDropped:      {name: "scope_dropped_attributes_count", kind: Int64Column},
		otlpResourceSchemaURL: {name: "resource_schema_url", kind: StringColumn, repeats: true},
		otlpResourceDropped:   {name: "resource_dropped_attributes_count", kind: Int64Column},
		otlpResourceEntities:  {name: "resource_entity_refs", kind: StringColumn, repeats: true},
	}
}

// otlpRoots are the columns in which a --column can find its value.
func otlpRoots() []string { return []string{"attributes", "resource", "scope_attributes", "body"} }

// setOptionalText leaves empty text null, because protobuf cannot tell it from a missing field.
func (c *cells) setOptionalText(row int, text []byte) {
	if len(text) > 0 {
		c.setText(row, text)
	}
}

// setOptionalNumber leaves zero null, for the same reason.
func (c *cells) setOptionalNumber(row int, n int64) {
	if n != 0 {
		c.setNumber(row, n)
	}
}

func (d *deriver) deriveOTLP(row int, payload []byte) {
	if !d.putUsualRow(row, payload) {
		d.putUnusualRow(row, payload)
	}
	for i := range d.sources {
		source := &d.sources[i]
		from := &d.cells[source.from]
		if !from.present[row] || d.takeColumns(row, source, from.text(row), false) {
			continue
		}
		for _, column := range source.columns { // the other sources are always objects
			d.addColumnProblem(column, "the body is not a JSON object")
		}
	}
}

// putUsualRow is the fast way for a row that the receiver stored. It sets nothing if it returns false.
func (d *deriver) putUsualRow(row int, payload []byte) bool {
	from, message := d.otlp.split(payload)
	if from == nil {
		return false
	}
	var record otlprow.Record
	text, exact := record.DecodeExact(d.text, message)
	if exact {
		d.cells[otlpAttributes].setText(row, d.keep(text))
		d.putRecord(row, &record, from)
	}
	return exact
}

// putUnusualRow fills what columns it can, and explains why they do not replace the payload.
func (d *deriver) putUnusualRow(row int, payload []byte) {
	parsed, err := otlprow.Parse(payload)
	if err != nil {
		d.addProblem(err.Error())
		return
	}
	if parsed.Len() > 1 {
		d.addProblem("the payload holds ", strconv.Itoa(parsed.Len()), " OTLP log records, not one")
		return
	}
	record := parsed.First()
	d.cells[otlpAttributes].setText(row, d.keep(record.Attributes.AppendJSON(d.text)))
	d.putRecord(row, &record, newOrigin(&record))
	if parsed.HasUnknownFields() {
		d.addProblem("the record has unknown fields, which have no column")
	}
	if parsed.ValidUTF8() {
		return
	}
	d.addProblem("the record has invalid UTF-8, which is U+FFFD in the columns")
	for column := range d.cells {
		if c := &d.cells[column]; c.kind == StringColumn && !utf8.Valid(c.text(row)) {
			c.setText(row, []byte(validText(string(c.text(row)))))
		}
	}
}

// putRecord sets all columns but attributes.
func (d *deriver) putRecord(row int, r *otlprow.Record, from *origin) {
	c := d.cells
	for _, t := range from.texts {
		c[t.column].setText(row, t.text)
	}
	c[otlpResourceDropped].setOptionalNumber(row, int64(from.resourceDropped))
	c[otlpScopeDropped].setOptionalNumber(row, int64(from.scopeDropped))
	if !c[otlpService].present[row] {
		c[otlpService].setOptionalText(row, d.keep(r.Service().AppendText(d.text)))
	}
	d.putSeverity(row, r)
	d.putBody(row, &r.Body)
	d.putTimes(row, r)
	c[otlpTraceID].setOptionalText(row, d.keep(hex.AppendEncode(d.text, r.TraceID)))
	c[otlpSpanID].setOptionalText(row, d.keep(hex.AppendEncode(d.text, r.SpanID)))
	c[otlpEventName].setOptionalText(row, r.EventName)
	c[otlpFlags].setOptionalNumber(row, int64(r.Flags))
	c[otlpDropped].setOptionalNumber(row, int64(r.DroppedAttributes))
}

// putSeverity names the range of the level, so that one comparison finds "error", "Err" and ERROR2.
func (d *deriver) putSeverity(row int, r *otlprow.Record) {
	severity := r.SeverityText
	if level := r.Severity(); level != 0 {
		severity = d.otlp.severities[(level-otlprow.Trace)/levelsPerSeverity]
	}
	d.cells[otlpSeverity].setOptionalText(row, severity)
	d.cells[otlpSeverityText].setOptionalText(row, r.SeverityText)
	d.cells[otlpSeverityNumber].setOptionalNumber(row, int64(r.SeverityNumber))
}

func (d *deriver) putBody(row int, body *otlprow.Value) {
	switch body.Kind {
	case otlprow.Empty:
		return
	case otlprow.String:
		d.cells[otlpBody].setText(row, body.Bytes())
	default:
		d.cells[otlpBody].setText(row, d.keep(body.AppendText(d.text)))
	}
	d.cells[otlpBodyType].setText(row, d.otlp.bodyTypes[body.Kind])
}

func (d *deriver) putTimes(row int, r *otlprow.Record) {
	if r.Time > math.MaxInt64 {
		d.addProblem("the record's time is after the year 2262")
	} else {
		d.cells[otlpTimeNanos].setOptionalNumber(row, int64(r.Time))
	}
	if r.ObservedTime > math.MaxInt64 {
		d.addProblem("the record's observed time is after the year 2262")
	} else if nanos := int64(r.ObservedTime); nanos != 0 {
		d.cells[otlpObservedNanos].setNumber(row, nanos)
		d.setTime(&d.cells[otlpObservedTime], row, time.Unix(0, nanos))
	}
}
