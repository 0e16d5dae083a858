package topic

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// Exists reports whether a topic exists and is not being deleted.
func Exists(ctx context.Context, state catalog.StateStore, name string) (bool, error) {
	found, _, err := Read(ctx, state, name)
	if err != nil {
		return false, fmt.Errorf("look up topic %q: %w", name, err)
	}
	var t struct {
		Partitions int32 `json:"partitions"`
		Deleting   bool  `json:"deleting"`
	}
	err = statetable.Decode(found[TopicKeys+name], &t)
	return t.Partitions > 0 && !t.Deleting, err
}
