package httpapi

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// RetentionRule is a rule, or the response to a change of one.
type RetentionRule struct {
	Prefix string `json:"prefix"`
	Age    string `json:"age,omitempty"` // absent after a removal
	// Expiring is set by a dry run.
	Expiring *streamops.Expiring `json:"expiring,omitempty"`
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
		out = append(out, RetentionRule{Prefix: prefix, Age: streamops.FormatAge(rules[prefix])})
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
		if change.Age, err = streamops.ParseAge(q.Get("age")); err != nil {
			return out, fmt.Errorf("%w: age=%.64q: %w", broker.ErrInvalid, q.Get("age"), err)
		}
		out.Age = streamops.FormatAge(change.Age)
	}
	switch dryRun, err := boolParam(q, "dry_run"); {
	case err != nil:
		return out, err
	case dryRun:
		expiring, err := s.session(w, r).PreviewRule(r.Context(), change)
		out.Expiring = &expiring
		return out, err
	}
	return out, s.session(w, r).ChangeRule(r.Context(), change)
}
