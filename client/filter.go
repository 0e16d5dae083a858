package client

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
)

// FieldFilter selects rows by their fields, as EraseRequest.Where does.
type FieldFilter struct {
	// Values has the accepted values of each dotted path.
	Values map[string][]string
	// Several paths need All, if a row must match each, or Any.
	All, Any bool
}

// setFilter adds Contains, Severity and Where to a query.
func (o *ReadOptions) setFilter(query url.Values) {
	if o.Contains != "" {
		query.Set("contains", o.Contains)
	}
	if o.Severity != "" {
		query.Set("severity", o.Severity)
	}
	if o.Where == nil {
		return
	}
	for _, path := range slices.Sorted(maps.Keys(o.Where.Values)) {
		for _, value := range o.Where.Values[path] {
			query.Add("where", path+"="+value)
		}
	}
	if o.Where.All {
		query.Set("all", "true")
	}
	if o.Where.Any {
		query.Set("any", "true")
	}
}

// checkWhere refuses what a query would lose or change.
func (o *ReadOptions) checkWhere() error {
	if o.Where == nil {
		return nil
	}
	for path, values := range o.Where.Values {
		if len(values) == 0 || strings.Contains(path, "=") {
			return fmt.Errorf("%w: each path of Where needs a value, and cannot have an equals sign", ErrConfig)
		}
	}
	return nil
}

// explainFilter adds the next step if a server has refused a filter. None ignores an unknown parameter.
func (o *ReadOptions) explainFilter(err error) error {
	p, refused := errors.AsType[*Problem](err)
	filtered := o.Contains != "" || o.Severity != "" || o.Where != nil
	if refused && filtered && strings.Contains(p.Detail, "no such parameter") {
		return fmt.Errorf("the server is too old to filter rows; upgrade it, or read without the filter: %w", err)
	}
	return err
}

// omission is one kind of rows that a response's filter has omitted, although they may be wanted.
type omission struct{ occurred, reported bool }

// isNew is true once per response, after the first such row.
func (o *omission) isNew() bool {
	isNew := o.occurred && !o.reported
	o.reported = o.occurred
	return isNew
}

func (c *Client) reportOmissions(q *call, in *lines) {
	report := func(warned *atomic.Bool, warning string, callback func(op string)) {
		if !warned.Swap(true) {
			c.log.Warn(warning, "op", q.op)
		}
		if callback != nil {
			callback(q.op)
		}
	}
	if in.noSeverity.isNew() {
		report(&c.warnedNoSeverity, "the severity filter omitted rows that have no severity or are not OTLP log records", c.cfg.OnNoSeverity)
	}
	if in.uncertain.isNew() {
		report(&c.warnedUncertain, "the where filter omitted rows that may match", c.cfg.OnUncertain)
	}
}
