package statetable

import (
	"context"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
)

// namedLister is a state store that selects the records of NamedStates itself, with one query.
type namedLister interface {
	NamedStates(ctx context.Context, prefix string, names []string) ([]catalog.StateRecord, error)
}

// NamedStates returns, by key, the records of every owner that have one of the names. After the
// prefix, all keys must have the form OWNER/NAME or OWNER/NAME#PAGE. Those parts are printable ASCII
// without "/", "#" or a backslash.
func NamedStates(ctx context.Context, s catalog.StateStore, prefix string, names []string) ([]catalog.StateRecord, error) {
	if l, ok := s.(namedLister); ok {
		return l.NamedStates(ctx, prefix, names)
	}
	var found []catalog.StateRecord
	for after, more := "", true; more; {
		page, err := s.ListState(ctx, prefix, after, Unpaged)
		if err != nil {
			return nil, err
		}
		for _, r := range page.Records {
			_, name, _ := strings.Cut(r.Key[len(prefix):], "/")
			name, _, _ = strings.Cut(name, "#")
			if slices.Contains(names, name) {
				found = append(found, r)
			}
			after = r.Key
		}
		more = page.More
	}
	return found, nil
}
