package otlp

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/segment"
)

// maxTemplateText limits a template's fixed text, which leaves room for values in a stream's name.
const maxTemplateText = 128

// Template names streams from attributes, as logs/{service.namespace}/{service.name} does.
type Template struct {
	prefix string // the text before the first attribute
	fields []templateField
}

// templateField is an attribute and the text after it.
type templateField struct{ attribute, suffix string }

// AttributeTemplate names each stream by one attribute, whose name may contain any character.
func AttributeTemplate(attribute string) Template {
	return Template{fields: []templateField{{attribute: attribute}}}
}

// ParseTemplate reads text with attribute names in braces.
func ParseTemplate(text string) (Template, error) {
	pieces := strings.Split(text, "{")
	t, fixed := Template{prefix: pieces[0]}, pieces[0]
	for _, piece := range pieces[1:] {
		attribute, suffix, closed := strings.Cut(piece, "}")
		switch {
		case !closed:
			return Template{}, fmt.Errorf("%q has no closing brace", "{"+piece)
		case attribute == "":
			return Template{}, errors.New("{} names no attribute")
		case strings.TrimSpace(attribute) != attribute:
			return Template{}, fmt.Errorf("%q has spaces around the attribute's name", "{"+attribute+"}")
		}
		t.fields, fixed = append(t.fields, templateField{attribute, suffix}), fixed+suffix
	}
	switch {
	case strings.Contains(fixed, "}"):
		return Template{}, errors.New("a closing brace has no opening brace")
	case len(fixed) > maxTemplateText:
		return Template{}, fmt.Errorf("the text outside the braces has %d bytes, at most %d", len(fixed), maxTemplateText)
	}
	// Any value can replace the attributes, because only the fixed text can be at fault.
	if err := segment.CheckStream(t.prefix + strings.Repeat("x", min(len(t.fields), 1)) + fixed[len(t.prefix):]); err != nil {
		return Template{}, fmt.Errorf("it gives no valid stream name: %w", err)
	}
	return t, nil
}

func (t Template) isZero() bool { return t.prefix == "" && len(t.fields) == 0 }

// expand returns the stream for one value of each field. An empty value is missing.
// If the name would be invalid, it keeps as much as it can of the text before a value, and maps the rest.
func (t Template) expand(values []string) string {
	name, kept := t.prefix, 0
	for i, field := range t.fields {
		if len(name) <= maxTemplateText && segment.CheckStream(name) == nil {
			kept = len(name)
		}
		name += cmp.Or(values[i], missingValue) + field.suffix
	}
	return nameUnder(name[:kept], name[kept:])
}
