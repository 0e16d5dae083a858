package otlp

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.opentelemetry.io/collector/pdata/pcommon"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// namer chooses the streams of one request's records. The names are final, because a writer forwards
// records as appends to named streams.
type namer struct {
	template      Template
	defaultStream string
	allowed       access.Prefixes

	// These hold a value for each field of the template. Each includes the values of the level above.
	resource, scope, record []string
	// stream is the name for the values in named, which consecutive records usually share.
	stream string
	named  []string
}

func newNamer(template Template, defaultStream string, allowed access.Prefixes) *namer {
	values := func() []string { return make([]string, len(template.fields)) }
	return &namer{
		template: template, defaultStream: defaultStream, allowed: allowed,
		resource: values(), scope: values(), record: values(), named: values(),
	}
}

func (n *namer) startResource(attributes pcommon.Map) {
	clear(n.resource)
	n.fillMissing(n.resource, attributes)
}

func (n *namer) startScope(attributes pcommon.Map) {
	copy(n.scope, n.resource)
	n.fillMissing(n.scope, attributes)
}

// streamOf returns the stream of a record of the current scope.
func (n *namer) streamOf(attributes pcommon.Map) string {
	copy(n.record, n.scope)
	n.fillMissing(n.record, attributes)
	if n.stream == "" || !slices.Equal(n.record, n.named) {
		copy(n.named, n.record)
		n.stream = n.withinToken(n.nameOf(n.record))
	}
	return n.stream
}

func (n *namer) fillMissing(values []string, attributes pcommon.Map) {
	for i, field := range n.template.fields {
		if values[i] != "" {
			continue
		}
		if value, found := attributes.Get(field.attribute); found {
			values[i] = value.AsString()
		}
	}
}

func (n *namer) nameOf(values []string) string {
	hasValue := slices.ContainsFunc(values, func(value string) bool { return value != "" })
	if len(values) > 0 && !hasValue {
		return n.defaultStream
	}
	return n.template.expand(values)
}

// withinToken moves a name that the sender's token forbids under one of the token's prefixes.
func (n *namer) withinToken(name string) string {
	if n.allowed.Has(name) {
		return name
	}
	prefix, rest := n.tokenPrefix(), name
	if strings.HasPrefix(prefix, n.template.prefix) && name != n.template.prefix {
		rest = strings.TrimPrefix(name, n.template.prefix)
	}
	for _, start := range [...]string{withSeparator(prefix), prefix} {
		if moved := nameUnder(start, rest); segment.CheckStream(moved) == nil {
			return moved
		}
	}
	return name // the prefix leaves no room, so the append is refused as forbidden
}

// withSeparator adds a slash to a prefix that ends within a word.
func withSeparator(prefix string) string {
	if last, _ := utf8.DecodeLastRuneInString(prefix); unicode.In(last, unicode.Letter, unicode.Number, unicode.Mark) {
		return prefix + "/"
	}
	return prefix
}

// tokenPrefix prefers a prefix under the template's, so that one export or retention rule still covers
// all logs. It avoids the streams of Kafka topics.
func (n *namer) tokenPrefix() string {
	for _, prefix := range slices.Concat(n.allowed.Within(n.template.prefix), n.allowed) {
		if !strings.HasPrefix(prefix, string(topic.DefaultPrefix)) {
			return prefix
		}
	}
	return n.allowed[0]
}
