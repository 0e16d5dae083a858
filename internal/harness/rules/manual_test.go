package rules

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestPrintedLinks keeps the pages and headings that the newest release's binary, alert rules,
// dashboards and deployment files name. A moved page leaves a link, which TestPageLinks checks.
func TestPrintedLinks(t *testing.T) {
	pages := markdownPages(t)
	for link := range strings.FieldsSeq(string(read(t, "internal/harness/rules/testdata/printed-links.txt"))) {
		name, anchor, hasAnchor := strings.Cut(link, "#")
		if pages[name] == "" {
			t.Errorf("a release prints %s; keep a page there that links to the new one", link)
			continue
		}
		if hasAnchor && !slices.Contains(anchors(pages[name]), anchor) {
			t.Errorf("a release prints %s; keep that heading", link)
		}
	}
}

// kafkaPath returns the pages of the index's numbered list.
func kafkaPath(t *testing.T) []string {
	t.Helper()
	steps := regexp.MustCompile(`(?m)^\d+\. \[[^]]+\]\(([^)#]+)`).FindAllStringSubmatch(string(read(t, "docs/README.md")), -1)
	names := make([]string, 0, len(steps))
	for _, step := range steps {
		names = append(names, path.Join("docs", step[1]))
	}
	if !slices.Contains(names, "README.md") {
		t.Fatalf("the numbered list in docs/README.md must include the README, but has %v", names)
	}
	return names
}

// visibleText removes the link targets and comments from a page.
func visibleText(page []byte) string {
	return regexp.MustCompile(`\]\([^)]*\)|<!--.*?-->`).ReplaceAllString(string(page), "")
}

// TestKafkaPathIsShort counts the words of examples too, but not the borders of tables and diagrams.
func TestKafkaPathIsShort(t *testing.T) {
	const maxPages, maxWords = 6, 6000
	word := regexp.MustCompile(`\S*\w\S*`)
	names, words := kafkaPath(t), 0
	for _, name := range names {
		words += len(word.FindAllString(visibleText(read(t, name)), -1))
	}
	t.Logf("%d pages, %d words", len(names), words)
	if len(names) > maxPages || words > maxWords {
		t.Errorf("the path to production exceeds %d pages or %d words; move details to other pages", maxPages, maxWords)
	}
}

// TestFirstPagesAvoidInternalWords checks that new users need not learn the storage layer's vocabulary.
func TestFirstPagesAvoidInternalWords(t *testing.T) {
	internal := regexp.MustCompile(`(?i)\b(?:slots?|terms?|lanes?|witness\w*|salvag\w+)\b`)
	for _, name := range append(kafkaPath(t), "docs/guides/go.md") {
		if found := internal.FindAllString(visibleText(read(t, name)), -1); len(found) > 0 {
			t.Errorf("%s uses %q; use plain words, or move the detail to another page", name, found)
		}
	}
}
