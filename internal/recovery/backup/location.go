package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// location is where a store keeps its objects, whichever driver reaches it. Its path ends in a slash.
type location struct{ server, path string }

// locate reads a store's name. It does not resolve host names.
func locate(name string) location {
	scheme, rest, _ := strings.Cut(name, "://")
	path, query, _ := strings.Cut(rest, "?")
	server := scheme
	switch scheme {
	case "file":
		path = rest
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			path = filepath.ToSlash(resolved)
		}
	case "minio":
		server, path, _ = strings.Cut(path, "/")
		server = canonicalServer(server)
	case "s3":
		_, endpoint, _ := strings.Cut(query, "endpoint=")
		endpoint, _, _ = strings.Cut(endpoint, "&")
		_, address, _ := strings.Cut(endpoint, "://")
		server = canonicalServer(strings.TrimSuffix(address, "/"))
	default:
		options, _ := url.ParseQuery(query) // a driver wrote it; see objstore.Scheme
		_, address, _ := strings.Cut(options.Get("endpoint"), "://")
		host, _, _ := strings.Cut(address, "/")
		server = scheme + " " + options.Get("account") + " " + canonicalServer(host)
	}
	return location{server, strings.TrimSuffix(path, "/") + "/"}
}

// canonicalServer is empty for AWS, whose bucket names are the same in every region.
func canonicalServer(address string) string {
	u := url.URL{Host: strings.ToLower(address)}
	host, port := u.Hostname(), u.Port()
	if strings.HasPrefix(host, "s3.") && strings.HasSuffix(host, ".amazonaws.com") {
		return ""
	}
	if net.ParseIP(host).IsLoopback() {
		host = "localhost"
	}
	if port == "" || port == "80" || port == "443" {
		return host
	}
	return net.JoinHostPort(host, port)
}

// isBelow compares the names of two stores.
func isBelow(inner, outer string) bool {
	a, b := locate(inner), locate(outer)
	return a != b && a.server == b.server && strings.HasPrefix(a.path, b.path)
}

// CheckDirectory refuses a file:// destination that has files but is not a bucket. A bucket's
// listing omits such files, so call it before the destination is opened.
func CheckDirectory(to string) error {
	u, _ := url.Parse(to) // opening the destination reports a malformed URL
	if u == nil || u.Scheme != "file" || u.Host != "" {
		return nil
	}
	entries, err := os.ReadDir(u.Path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("open the destination: %w; check --to", err)
	}
	ofBucket := func(e fs.DirEntry) bool { return e.Name() == "@tmp" || e.Name() == ownerKey+"@" }
	if slices.ContainsFunc(entries, ofBucket) {
		return nil
	}
	for _, e := range entries {
		ofSystem := e.Name() == "lost+found" || strings.HasPrefix(e.Name(), ".") || strings.HasPrefix(e.Name(), "@")
		if !ofSystem {
			return fmt.Errorf("%w: %s holds other files, such as %.80q; pass a new or empty directory as --to", ErrWrongDestination, u.Path, e.Name())
		}
	}
	return nil
}

// downloadedTo returns the directory of a file:// URL if it has a bucket's backup as plain files.
func downloadedTo(raw string) (dir string, ok bool) {
	u, _ := url.Parse(raw) // opening the backup reports a malformed URL
	if u == nil || u.Scheme != "file" || u.Host+u.RawQuery+u.Fragment != "" || u.Path == "" {
		return "", false
	}
	isFile := func(name string) bool {
		info, err := os.Stat(filepath.Join(u.Path, name))
		return err == nil && info.Mode().IsRegular()
	}
	return u.Path, isFile(ownerKey) && !isFile(ownerKey+"@")
}

// OwnerKey is the object that marks the root of a backup.
const OwnerKey = ownerKey

// IsWithin reports whether the store named inner is the one named outer, or has a prefix inside it.
func IsWithin(inner, outer string) bool {
	return locate(inner) == locate(outer) || isBelow(inner, outer)
}
