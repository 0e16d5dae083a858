package schemas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// These limit a schema together with everything that it refers to.
const (
	maxSourceBytes = 256 << 10
	maxReferences  = 64
)

var (
	errReference  = errors.New("the registry lacks a schema that this one refers to")
	errOtherTopic = errors.New("no subject of this topic has the schema, which a limited token requires")
)

// source is a schema as the registry returns it.
type source struct {
	Format     string      `json:"schemaType"` // empty for Avro
	Text       string      `json:"schema"`
	References []reference `json:"references"`
	name       string      // by which others refer to it
}

type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// checkSubject requires a subject TOPIC-key, TOPIC-value or TOPIC-RECORD. The error does not reveal whether the ID exists.
func (c *client) checkSubject(ctx context.Context, key lookupKey) error {
	if key.topic == "" {
		return nil
	}
	body, err := c.get(ctx, fmt.Sprintf("/schemas/ids/%d/versions?deleted=true", key.id))
	if errors.Is(err, errUnknown) {
		return errOtherTopic
	} else if err != nil {
		return err
	}
	var versions []reference
	if json.Unmarshal(body, &versions) != nil {
		return errResponse
	}
	for _, v := range versions {
		// The subject orders-eu-value belongs to the topic orders-eu, not to orders.
		if rest, ok := strings.CutPrefix(v.Subject, key.topic+"-"); ok && !strings.Contains(rest, "-") {
			return nil
		}
	}
	return errOtherTopic
}

// sources returns a schema last, after its references in dependency order.
func (c *client) sources(ctx context.Context, id int32) ([]source, error) {
	w := referenceWalk{client: c, seen: map[string]bool{}}
	err := w.fetch(ctx, fmt.Sprintf("/schemas/ids/%d", id), rootFile)
	return w.sources, err
}

type referenceWalk struct {
	client  *client
	seen    map[string]bool // by name
	bytes   int
	sources []source
}

func (w *referenceWalk) fetch(ctx context.Context, path, name string) error {
	body, err := w.client.get(ctx, path)
	if err != nil {
		return err
	}
	s := source{name: name}
	if json.Unmarshal(body, &s) != nil || s.Text == "" {
		return errResponse
	}
	if s.Format == formatJSON { // the data describes itself
		s.Text, s.References = "", nil
	}
	w.bytes += len(s.Text)
	for _, ref := range s.References {
		w.bytes += len(ref.Name) + len(ref.Subject)
	}
	if w.bytes > maxSourceBytes || len(s.References) > maxReferences {
		return errLargeSchema
	}
	for _, ref := range s.References {
		if err := w.follow(ctx, ref); err != nil {
			return err
		}
	}
	w.sources = append(w.sources, s)
	return nil
}

func (w *referenceWalk) follow(ctx context.Context, ref reference) error {
	switch {
	case w.seen[ref.Name]:
		return nil
	case len(w.seen) == maxReferences:
		return errLargeSchema
	case slices.Contains(strings.Split(ref.Subject, "/"), ".."): // a proxy might resolve it to another service
		return errBadSchema
	}
	w.seen[ref.Name] = true
	err := w.fetch(ctx, fmt.Sprintf("/subjects/%s/versions/%d?deleted=true", url.PathEscape(ref.Subject), ref.Version), ref.Name)
	if errors.Is(err, errUnknown) {
		return errReference
	}
	return err
}
