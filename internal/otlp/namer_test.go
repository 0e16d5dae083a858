package otlp

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/plog"

	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

const teamTemplate = "logs/{service.namespace}/{service.name}"

func mustParseTemplate(t *testing.T, text string) Template {
	t.Helper()
	template, err := ParseTemplate(text)
	if err != nil {
		t.Fatal(err)
	}
	return template
}

func TestStreamsFromATemplateAndAToken(t *testing.T) {
	longPrefix := strings.Repeat("p", segment.MaxStreamName)
	for _, c := range []struct {
		template, defaultStream string
		allowed                 access.Prefixes
		namespace, service      string
		want                    string
	}{
		{template: teamTemplate, namespace: "shop", service: "api", want: "logs/shop/api"},
		{template: teamTemplate, service: "api", want: "logs/unknown/api"},
		{template: teamTemplate, want: "logs/otlp-unknown"},
		{template: teamTemplate, defaultStream: "rest", want: "rest"},
		{template: teamTemplate, namespace: "~audit", service: "{service.namespace}", want: "logs/~audit/{service.namespace}"},
		{template: teamTemplate, namespace: "shop", service: "\xff", want: "logs/shop/" + StreamName("\xff")},
		{template: "{service.namespace}.log", namespace: "~x", want: StreamName("~x.log")},
		{template: "all", service: "api", want: "all"},
		{template: "all", allowed: access.Prefixes{"all/shop/"}, want: "all/shop/all"},
		{template: "{service.name}", allowed: access.Prefixes{"shop/"}, service: "api", want: "shop/api"},
		{template: "{service.name}", allowed: access.Prefixes{"shop/"}, want: "shop/otlp-unknown"},
		{template: "{service.name}", allowed: access.Prefixes{"a/", "shop/"}, service: "shop/api", want: "shop/api"},
		{template: "{service.name}", allowed: access.Prefixes{"topics/web-", "web/"}, service: "api", want: "web/api"},
		{template: "{service.name}", allowed: access.Prefixes{longPrefix}, service: "api", want: "api"},
		{template: teamTemplate, allowed: access.Prefixes{"logs/te"}, namespace: "a", service: "web", want: "logs/te/a/web"},
		{template: "{service.name}", allowed: access.Prefixes{"team-"}, service: "web", want: "team-web"},
		{template: teamTemplate, allowed: access.Prefixes{"team/"}, namespace: "shop", service: "api", want: "team/logs/shop/api"},
		{template: teamTemplate, allowed: access.Prefixes{"logs/shop/"}, namespace: "shop", service: "api", want: "logs/shop/api"},
		{template: teamTemplate, allowed: access.Prefixes{"a/", "logs/team/"}, namespace: "shop", service: "api", want: "logs/team/shop/api"},
	} {
		logs := plog.NewLogs()
		resource := logs.ResourceLogs().AppendEmpty()
		resource.Resource().Attributes().PutStr("service.name", c.service)
		resource.ScopeLogs().AppendEmpty().LogRecords().AppendEmpty().Attributes().PutStr("service.namespace", c.namespace)
		l := newLog()
		r := receiver(t, l, func(d *Deps) {
			d.Template, d.Stream = mustParseTemplate(t, c.template), c.defaultStream
			d.Prefixes = func(string) (access.Prefixes, error) { return c.allowed, nil }
		})
		response := post(r, asProtobuf, protobuf(t, logs))
		if got := slices.Collect(maps.Keys(l.rows)); response.Code != http.StatusOK || !slices.Equal(got, []string{c.want}) {
			t.Errorf("%+v: status %d, streams %q", c, response.Code, got)
		}
	}
}

func TestRetriesAreRecognisedUnderEachTeamsNames(t *testing.T) {
	l, body := newLog(), protobuf(t, batch(2, "api", "web"))
	for _, team := range []string{"shop/", "billing/", "shop/"} {
		r := receiver(t, l, func(d *Deps) {
			d.Template = mustParseTemplate(t, "logs/{service.name}/{i}")
			d.Prefixes = func(string) (access.Prefixes, error) { return access.Prefixes{team}, nil }
		})
		if response := post(r, asProtobuf, body); response.Code != http.StatusOK {
			t.Fatal(response.Code, response.Body)
		}
	}
	for stream, rows := range l.rows {
		if len(rows) != 1 {
			t.Errorf("%s has %d rows", stream, len(rows))
		}
	}
	if len(l.rows) != 8 || l.rows["billing/logs/web/1"] == nil {
		t.Errorf("streams: %q", slices.Sorted(maps.Keys(l.rows)))
	}
}

func TestInvalidTemplates(t *testing.T) {
	for _, text := range []string{"", "{", "a}", "{}", "{a", "{{a}}", "{a}}", "{ a }", "~{a}", "{a}\xff", strings.Repeat("x", maxTemplateText) + "{a}/"} {
		if _, err := ParseTemplate(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func FuzzNamesStayUnderTheirPrefix(f *testing.F) {
	long := strings.Repeat("ä", 120)
	f.Add("logs/{a}/{b}", long, long, "team/")
	f.Add("{a}{b}", "~", "\xff", strings.Repeat("p", 178))
	f.Add(strings.Repeat("x", maxTemplateText)+"{b}", "", long, "x")
	f.Fuzz(func(t *testing.T, text, a, b, prefix string) {
		template, err := ParseTemplate(text)
		if err != nil {
			return
		}
		attributes := pcommon.NewMap()
		attributes.PutStr("a", a)
		attributes.PutStr("b", b)
		defaultStream := template.prefix + DefaultStream
		name := newNamer(template, defaultStream, nil).streamOf(attributes)
		if segment.CheckStream(name) != nil || !strings.HasPrefix(name, template.prefix) {
			t.Fatalf("the stream is %q", name)
		}
		if prefix == "" || segment.CheckStream(prefix+"otlp::0123456789abcdef") != nil || segment.CheckStream(prefix) != nil {
			return
		}
		moved := newNamer(template, defaultStream, access.Prefixes{prefix}).streamOf(attributes)
		if segment.CheckStream(moved) != nil || !strings.HasPrefix(moved, prefix) || strings.HasPrefix(name, prefix) && moved != name {
			t.Fatalf("%q became %q", name, moved)
		}
	})
}
