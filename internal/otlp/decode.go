package otlp

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"go.opentelemetry.io/collector/pdata/plog"

	"github.com/strandline/strandline/internal/base/printable"
)

// decoder walks through a body once, and passes each record to its sorter.
type decoder struct {
	syntax syntax
	sorter *sorter
	mine   *share
	// full takes the sorter's rows whenever they reach windowBytes. The last ones stay in the sorter.
	full func([]*group) error

	wrapped []byte                 // the last message that was decoded
	decoded [recordLevel + 1]int64 // the memory of the current message of each level

	records, invalid int
	badIDs           int    // records that lost an ID
	unknown          string // the last field that was not read
}

func (d *decoder) run(ctx context.Context, body []byte) error {
	n := 0
	for request, err := range d.syntax.requests(body) {
		if err != nil {
			return malformed("%v; no records were stored", err)
		}
		n++
		before, unknownBefore := d.records, d.unknown
		d.unknown = ""
		if err := d.walk(ctx, request, requestLevel); err != nil {
			return err
		}
		if d.records == before && d.unknown != "" {
			return malformed("request %d of the body has the unknown field %s, and nothing in resourceLogs.scopeLogs.logRecords; no records were stored", n, d.unknown)
		}
		d.unknown = cmp.Or(d.unknown, unknownBefore)
	}
	if d.invalid > 0 && d.invalid == d.records {
		return malformed("%s", d.sorter.rejected.why)
	}
	return nil
}

func (d *decoder) walk(ctx context.Context, text []byte, at level) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if at == recordLevel {
		return d.record(text)
	}
	m, err := d.syntax.split(text, at)
	if err != nil {
		return malformed("not OTLP logs: %v; no records were stored", err)
	}
	if d.unknown = cmp.Or(m.unknown, d.unknown); m.atLeast == 0 {
		return nil
	}
	if at == scopeLevel && d.records+m.atLeast > MaxRecords {
		return errManyRecords
	}
	if err := d.enter(m.own, at); err != nil {
		return err
	}
	for child := range m.children {
		if err := d.walk(ctx, child, at+1); err != nil {
			return err
		}
	}
	return nil
}

var errManyRecords = tooLarge("the limit is %d records per request; split them across several", MaxRecords)

// enter makes a resource or a scope that of the following records.
func (d *decoder) enter(own []byte, at level) error {
	if at == requestLevel {
		return nil
	}
	logs, err := d.decode(own, at)
	if errors.Is(err, errInvalid) {
		return malformed("the resource or scope of record %d is %v; no records were stored", d.records+1, err)
	}
	if err != nil {
		return err
	}
	resource := logs.ResourceLogs().At(0)
	if at == resourceLevel {
		d.sorter.startResource(resource)
		return nil
	}
	d.sorter.startScope(resource.ScopeLogs().At(0))
	return nil
}

// record rejects an invalid record, unless only its IDs are invalid. OTLP advises to treat those as absent.
func (d *decoder) record(text []byte) error {
	if d.records++; d.records > MaxRecords {
		return errManyRecords
	}
	logs, err := d.decode(text, recordLevel)
	if errors.Is(err, errInvalid) && len(text) <= maxDecodedBytes {
		logs, err = d.decodeWithoutBadIDs(text, err)
	}
	if errors.Is(err, errInvalid) {
		d.invalid++
		d.sorter.rejected.add(1, "record %d is %v", d.records, err)
		return nil
	}
	if err != nil {
		return err
	}
	if err := d.sorter.addRecord(logs.ResourceLogs().At(0).ScopeLogs().At(0).LogRecords().At(0)); err != nil {
		return err
	}
	if limit := d.mine.rowsLimit(); d.sorter.total > limit {
		return tooLarge("the records, each with its resource and scope, are more than %d bytes; send fewer at once", limit)
	}
	if err := d.reserve(); err != nil {
		return err
	}
	if d.sorter.held < windowBytes {
		return nil
	}
	return d.full(d.sorter.take())
}

// decodeWithoutBadIDs returns fault if the record has no invalid ID.
func (d *decoder) decodeWithoutBadIDs(text []byte, fault error) (plog.Logs, error) {
	repaired, found := d.syntax.withoutBadIDs(text)
	if !found {
		return plog.Logs{}, fault
	}
	logs, err := d.decode(repaired, recordLevel)
	if err == nil {
		d.badIDs++
	}
	return logs, err
}

// errInvalid is the fault of one message, as opposed to a lack of memory.
var errInvalid = errors.New("invalid")

// decode returns logs that hold only this message.
func (d *decoder) decode(text []byte, at level) (plog.Logs, error) {
	const copies = 3 // wrapped, decoded and as a row
	if len(text) > maxDecodedBytes {
		return plog.Logs{}, fmt.Errorf("%w: it is larger than a row may be (%d bytes)", errInvalid, MaxRecordBytes)
	}
	d.wrapped = d.syntax.wrap(d.wrapped[:0], text, at)
	elements, err := d.syntax.survey(d.wrapped)
	if err != nil {
		return plog.Logs{}, fmt.Errorf("%w: %w", errInvalid, err)
	}
	if elements > maxElements {
		return plog.Logs{}, fmt.Errorf("%w: it has more than %d attributes and values", errInvalid, maxElements)
	}
	d.decoded[at] = copies*int64(len(text)) + elementBytes*int64(elements)
	if err := d.reserve(); err != nil {
		return plog.Logs{}, err
	}
	logs, err := d.syntax.unmarshal(d.wrapped)
	if err != nil {
		return plog.Logs{}, fmt.Errorf("%w: %w", errInvalid, err)
	}
	return logs, nil
}

// reserve accounts for what is decoded, and for the rows twice, because appending copies them.
func (d *decoder) reserve() error {
	return d.mine.reserve(d.decoded[resourceLevel] + d.decoded[scopeLevel] + d.decoded[recordLevel] + 2*d.sorter.held)
}

// warnings describes what was left out of the records that were stored.
func (d *decoder) warnings() (all []string) {
	if d.badIDs > 0 {
		all = append(all, fmt.Sprintf("an invalid trace or span ID was removed from %s; send %d and %d bytes, in JSON as hex",
			printable.Count(d.badIDs, "record"), traceIDBytes, spanIDBytes))
	}
	if d.unknown != "" {
		all = append(all, fmt.Sprintf("the unknown field %s was ignored", d.unknown))
	}
	return all
}
