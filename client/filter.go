package client

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// setFilter adds Contains and Severity to a query.
func (o *ReadOptions) setFilter(query url.Values) {
	if o.Contains != "" {
		query.Set("contains", o.Contains)
	}
	if o.Severity != "" {
		query.Set("severity", o.Severity)
	}
}

// explainFilter adds the next step if a server has refused a filter. None ignores an unknown parameter.
func (o *ReadOptions) explainFilter(err error) error {
	p, refused := errors.AsType[*Problem](err)
	filtered := o.Contains != "" || o.Severity != ""
	if refused && filtered && strings.Contains(p.Detail, "no such parameter") {
		return fmt.Errorf("the server is too old to filter rows; upgrade it, or read without the filter: %w", err)
	}
	return err
}

// reportNoSeverity reports once per response that its filter has omitted rows without a severity.
func (c *Client) reportNoSeverity(q *call, in *lines) {
	if !in.noSeverity || in.reportedNoSeverity {
		return
	}
	in.reportedNoSeverity = true
	if !c.warnedNoSeverity.Swap(true) {
		c.log.Warn("the severity filter omitted rows that have no severity or are not OTLP log records", "op", q.op)
	}
	if c.cfg.OnNoSeverity != nil {
		c.cfg.OnNoSeverity(q.op)
	}
}
