package httpapi

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// RetentionRule is a rule, or the response to a change of one.
type RetentionRule struct {
	Prefix string `json:"prefix"`
	Age    string `json:"age,omitempty"` // a rule has either this or Idle, and a removal neither
	Idle   string `json:"idle,omitempty"`
	// Expiring is set by a dry run.
	Expiring *streamops.Expiring `json:"expiring,omitempty"`
	// Warning is set if the change keeps rows for longer than before.
	Warning string `json:"warning,omitempty"`
}

func ruleOut(r catalog.Rule) RetentionRule {
	if r.Idle {
		return RetentionRule{Prefix: r.Prefix, Idle: streamops.FormatAge(r.Age)}
	}
	return RetentionRule{Prefix: r.Prefix, Age: streamops.FormatAge(r.Age)}
}

// ruleOf parses the rule for a prefix.
func ruleOf(q url.Values, prefix string) (catalog.Rule, error) {
	if q.Has("age") && q.Has("idle") {
		return catalog.Rule{}, fmt.Errorf("%w: give age or idle, not both, because an age deletes parts of a stream", broker.ErrInvalid)
	}
	name, parse := "age", streamops.ParseAge
	if q.Has("idle") {
		name, parse = "idle", streamops.ParseIdle
	}
	age, err := parse(q.Get(name))
	if err != nil {
		return catalog.Rule{}, fmt.Errorf("%w: %s=%.64q: %w", broker.ErrInvalid, name, q.Get(name), err)
	}
	return catalog.Rule{Prefix: prefix, Age: age, Idle: q.Has("idle")}, nil
}

// replying adapts a handler that returns a JSON document.
func replying[T any](s *server, serve func(http.ResponseWriter, *http.Request) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		out, err := serve(w, r)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		reply(w, http.StatusOK, out)
	}
}

// boolParam reads an optional parameter. An empty value is an error, so that ?dry_run deletes nothing.
func boolParam(q url.Values, name string) (bool, error) {
	on, err := strconv.ParseBool(q.Get(name))
	if err != nil && q.Has(name) {
		return false, fmt.Errorf("%w: %s=%.64q: use true or false", broker.ErrInvalid, name, q.Get(name))
	}
	return on, nil
}

func (s *server) listRules(w http.ResponseWriter, r *http.Request) ([]RetentionRule, error) {
	rules, err := s.session(w, r).Rules(r.Context())
	out := []RetentionRule{}
	for _, prefix := range slices.Sorted(maps.Keys(rules)) {
		out = append(out, ruleOut(rules.Rule(prefix)))
	}
	return out, err
}

func requiredPrefix(q url.Values) (string, error) {
	if !q.Has("prefix") {
		return "", fmt.Errorf("%w: prefix is required; an empty value matches every stream", broker.ErrInvalid)
	}
	return q.Get("prefix"), nil
}

// changeRule serves PUT and DELETE.
func (s *server) changeRule(w http.ResponseWriter, r *http.Request) (out RetentionRule, err error) {
	q := r.URL.Query()
	if out.Prefix, err = requiredPrefix(q); err != nil {
		return out, err
	}
	change := streamops.RuleChange{Prefix: out.Prefix, Remove: r.Method == http.MethodDelete}
	if !change.Remove {
		rule, err := ruleOf(q, out.Prefix)
		if err != nil {
			return out, err
		}
		change.Age, change.Idle, out = rule.Age, rule.Idle, ruleOut(rule)
	}
	dryRun, err := boolParam(q, "dry_run")
	if err != nil {
		return out, err
	}
	session := s.session(w, r)
	longer, err := session.RuleLengthening(r.Context(), change)
	if err != nil {
		return out, err
	}
	out.Warning = longer.String()
	if dryRun {
		expiring, err := session.PreviewRule(r.Context(), change)
		out.Expiring = &expiring
		return out, err
	}
	return out, session.ChangeRule(r.Context(), change)
}
