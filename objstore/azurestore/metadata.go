package azurestore

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// encodeMeta replaces hyphens with underscores, because Azure accepts only C# identifiers as names.
// It refuses names that would not be read back unchanged.
func encodeMeta(meta map[string]string) (map[string]*string, error) {
	if err := s3wire.CheckMeta(meta); err != nil {
		return nil, err
	}
	encoded := make(map[string]*string, len(meta))
	for name, text := range meta {
		name = strings.ToLower(name)
		startsWithLetter := name[0] >= 'a'
		if !startsWithLetter || strings.Trim(name, lowerAlphanumeric+"-") != "" {
			return nil, fmt.Errorf("metadata name %q: use a letter, followed by letters, digits and hyphens", name)
		}
		encoded[strings.ReplaceAll(name, "-", "_")] = &text
	}
	return encoded, nil
}

func decodeMeta(header http.Header) map[string]string {
	meta := map[string]string{}
	for name, values := range header {
		if name, ok := strings.CutPrefix(name, "X-Ms-Meta-"); ok {
			meta[strings.ReplaceAll(strings.ToLower(name), "_", "-")] = values[0]
		}
	}
	return meta
}
