package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
)

// RetentionRule keeps the rows of the streams with a name prefix for some time after they arrive.
// The rule with the longest matching prefix applies, and the empty prefix matches every stream.
type RetentionRule struct {
	Prefix string `json:"prefix"`
	// Age is a duration such as "7d" or the result of time.Duration.String, or "forever".
	Age string `json:"age,omitempty"`
	// Idle is a duration to set instead of Age. Each stream is then deleted as a whole, once nothing
	// has been appended to it for that long.
	Idle string `json:"idle,omitempty"`
}

// Expiring estimates the data that a change of rules would expire immediately.
type Expiring struct {
	Streams int   `json:"streams"`
	Rows    int64 `json:"rows"`
	Bytes   int64 `json:"bytes"`
}

const retentionPath = "/v1/retention"

// RetentionRules lists the rules by prefix.
func (c *Client) RetentionRules(ctx context.Context) (rules []RetentionRule, err error) {
	err = c.get(ctx, "list retention rules", retentionPath, nil, &rules)
	return rules, err
}

func setRuleCall(r RetentionRule) *call {
	query := url.Values{"prefix": {r.Prefix}}
	if r.Idle != "" {
		query.Set("idle", r.Idle)
	}
	if r.Age != "" || r.Idle == "" {
		query.Set("age", r.Age)
	}
	return &call{
		op: "set the retention of " + strconv.Quote(r.Prefix), method: http.MethodPut, path: retentionPath,
		query: query, place: anywhere, repeat: true,
	}
}

func removeRuleCall(prefix string) *call {
	return &call{
		op: "remove the retention rule " + strconv.Quote(prefix), method: http.MethodDelete, path: retentionPath,
		query: url.Values{"prefix": {prefix}}, place: anywhere,
	}
}

// SetRetention creates or replaces a rule. An auditor then permanently deletes older rows or idle streams,
// including existing ones, without waiting for consumers.
func (c *Client) SetRetention(ctx context.Context, r RetentionRule) error {
	_, err := c.changeRule(ctx, setRuleCall(r))
	return err
}

// RemoveRetention removes the rule with exactly this prefix, or fails with ErrNoRule. Its streams
// fall back to the next shorter prefix, or to their shard's retention.
func (c *Client) RemoveRetention(ctx context.Context, prefix string) error {
	_, err := c.changeRule(ctx, removeRuleCall(prefix))
	return err
}

// PreviewRetention is a dry run of SetRetention, or of RemoveRetention if r has neither Age nor Idle.
func (c *Client) PreviewRetention(ctx context.Context, r RetentionRule) (Expiring, error) {
	q := setRuleCall(r)
	if r.Age == "" && r.Idle == "" {
		q = removeRuleCall(r.Prefix)
	}
	q.query.Set("dry_run", "true")
	return c.changeRule(ctx, q)
}

// changeRule passes on the server's warning that rows are kept for longer.
func (c *Client) changeRule(ctx context.Context, q *call) (Expiring, error) {
	out, err := document[struct {
		Expiring Expiring
		Warning  string
	}](ctx, c, q)
	if err != nil || out.Warning == "" {
		return out.Expiring, err
	}
	c.log.Warn("a change of retention keeps rows for longer", "op", q.op, "change", out.Warning)
	if c.cfg.OnLongerRetention != nil {
		c.cfg.OnLongerRetention(out.Warning)
	}
	return out.Expiring, nil
}
