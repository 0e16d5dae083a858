package azurestore

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/strandline/strandline/objstore"
)

// lifecycleRule omits the tiers that can be read directly.
type lifecycleRule struct {
	Name       string
	Enabled    *bool // true if absent
	Definition struct {
		Filters struct {
			BlobTypes, PrefixMatch []string
			BlobIndexMatch         []struct{}
		}
		Actions struct {
			BaseBlob struct{ Delete, TierToArchive *struct{} }
		}
	}
}

// expiry returns the rules that delete or archive this store's blobs.
func (d *Driver) expiry(ctx context.Context) (found []objstore.Expiration, _ error) {
	if d.management == nil {
		return nil, failure(opSettings, "", objstore.ErrUnsupported, errors.New("the Blob API does not show lifecycle rules"))
	}
	rules, err := d.management.lifecycleRules(ctx)
	for _, rule := range rules {
		found = append(found, rule.expiryUnder(d.space.Path()+"/")...)
	}
	return found, err
}

// action is the worst that the rule does to a live block blob, or "".
func (r lifecycleRule) action() string {
	types, actions := r.Definition.Filters.BlobTypes, r.Definition.Actions.BaseBlob
	disabled := r.Enabled != nil && !*r.Enabled
	switch {
	case disabled, slices.Equal(types, []string{"appendBlob"}):
		return ""
	case actions.Delete != nil:
		return "expire"
	case actions.TierToArchive != nil:
		return "transition"
	}
	return ""
}

// expiryUnder takes a root that starts with the container's name, as a rule's prefixes do.
func (r lifecycleRule) expiryUnder(root string) (found []objstore.Expiration) {
	action, prefixes := r.action(), r.Definition.Filters.PrefixMatch
	if action == "" {
		return nil
	}
	needsTag := len(r.Definition.Filters.BlobIndexMatch) > 0
	coversRoot := func(prefix string) bool { return strings.HasPrefix(root, prefix) }
	if len(prefixes) == 0 || slices.ContainsFunc(prefixes, coversRoot) {
		return []objstore.Expiration{{Rule: r.Name, Action: action, NeedsMark: needsTag}}
	}
	for _, prefix := range prefixes {
		if rest, inside := strings.CutPrefix(prefix, root); inside {
			found = append(found, objstore.Expiration{Rule: r.Name, Prefix: rest, Action: action, NeedsMark: needsTag})
		}
	}
	return found
}
