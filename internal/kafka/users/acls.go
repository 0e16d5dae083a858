package users

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// maxMatches bounds the result of a delete, which lists a binding once for each filter that selects it.
const maxMatches = acl.MaxBindings

var errFilter = fmt.Errorf("%w: the ACL filter has an unknown resource type, pattern type, operation or permission; use Any to select all", broker.ErrInvalid)

var errUnspecific = fmt.Errorf("%w: no ACL was created, because one has Unknown, Any or Match as its resource type, pattern type, operation or permission; use specific values", broker.ErrInvalid)

// unspecific reports whether a binding has a value that is unset or only for filters. Kafka then refuses the whole request.
func unspecific(b acl.Binding) bool {
	values := []int8{int8(b.Resource.Type), int8(b.Pattern), int8(b.Operation), int8(b.Permission)}
	return slices.Contains(values, 0) || slices.Contains(values, acl.Any) || b.Pattern == acl.Match
}

// incomplete reports whether a filter has an unset value. Kafka then refuses the whole request.
func incomplete(f acl.Filter) bool {
	return f.Type == 0 || f.Pattern == 0 || f.Operation == 0 || f.Permission == 0
}

// CheckFilter fails for a filter with an unknown value, as from a newer client. Such a filter selects nothing.
func CheckFilter(f acl.Filter) error {
	if !f.Valid() {
		return errFilter
	}
	return nil
}

// CreateACLs stores all valid bindings or none, and returns a result for each. They may already exist.
func (s *Session) CreateACLs(ctx context.Context, bindings []acl.Binding) []error {
	if err := s.allow(acl.Alter); err != nil {
		return slices.Repeat([]error{err}, len(bindings))
	}
	if slices.ContainsFunc(bindings, unspecific) {
		return slices.Repeat([]error{errUnspecific}, len(bindings))
	}
	results := make([]error, len(bindings))
	var valid []int
	for i, b := range bindings {
		if err := b.Validate(); err != nil {
			results[i] = fmt.Errorf("%w: %w", broker.ErrInvalid, err)
			continue
		}
		valid = append(valid, i)
	}
	if len(valid) == 0 {
		return results
	}
	err := s.change(ctx, func(e *acl.Edit) (events []broker.Outcome, _ error) {
		for _, i := range valid {
			if e.Add(bindings[i]) {
				events = append(events, bindingEvent(eventACLCreate, "created", bindings[i]))
			}
		}
		return events, nil
	})
	for _, i := range valid {
		results[i] = err
	}
	return results
}

// DescribeACLs returns the bindings that a filter selects, sorted.
func (s *Session) DescribeACLs(ctx context.Context, f acl.Filter) ([]acl.Binding, error) {
	stored, err := s.read(ctx, acl.Describe)
	if err != nil {
		return nil, err
	}
	if incomplete(f) {
		return nil, errFilter
	}
	return matching(stored.Rules.Bindings(), &f), nil
}

func matching(bindings []acl.Binding, f *acl.Filter) (found []acl.Binding) {
	for i := range bindings {
		if f.Matches(&bindings[i]) {
			found = append(found, bindings[i])
		}
	}
	slices.SortFunc(found, acl.Binding.Compare)
	return found
}

// DeleteACLs deletes what any filter selects, and returns the bindings of each filter. It first passes
// them to reserve, possibly several times, and deletes nothing if that fails.
func (s *Session) DeleteACLs(ctx context.Context, filters []acl.Filter, reserve func([]acl.Binding) error) ([][]acl.Binding, error) {
	if err := s.allow(acl.Alter); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(filters, incomplete) {
		return nil, errFilter
	}
	var deleted [][]acl.Binding
	err := s.change(ctx, func(e *acl.Edit) (events []broker.Outcome, err error) {
		if deleted, err = matchingEach(ctx, e.Base.Rules.Bindings(), filters); err != nil {
			return nil, err
		}
		all := slices.Concat(deleted...)
		if err := reserve(all); err != nil {
			return nil, err
		}
		for _, b := range all {
			if e.Remove(b) {
				events = append(events, bindingEvent(eventACLDelete, "deleted", b))
			}
		}
		return events, nil
	})
	if err != nil {
		return nil, err
	}
	return deleted, nil
}

func matchingEach(ctx context.Context, bindings []acl.Binding, filters []acl.Filter) ([][]acl.Binding, error) {
	byName := bindingsByName(bindings, filters)
	found, total := make([][]acl.Binding, len(filters)), 0
	for i, f := range filters {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		candidates := bindings
		if f.Name != nil && f.Pattern != acl.Match {
			candidates = byName[*f.Name]
		}
		found[i] = matching(candidates, &f)
		if total += len(found[i]); total > maxMatches {
			return nil, fmt.Errorf("%w: the filters select more than %d ACLs in total; send fewer at once", broker.ErrInvalid, maxMatches)
		}
	}
	return found, nil
}

// bindingsByName indexes the resources that filters name. Tools delete many ACLs with one filter each.
func bindingsByName(bindings []acl.Binding, filters []acl.Filter) map[string][]acl.Binding {
	byName := map[string][]acl.Binding{}
	for _, f := range filters {
		if f.Name != nil {
			byName[*f.Name] = nil
		}
	}
	for _, b := range bindings {
		if list, named := byName[b.Resource.Name]; named {
			byName[b.Resource.Name] = append(list, b)
		}
	}
	return byName
}
