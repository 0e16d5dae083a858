package gcsstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// listing is one page of objects.
type listing struct {
	Kind          string
	Items         []object
	NextPageToken string
}

// validate requires the kind, which is all that an empty listing has.
func (l *listing) validate() error {
	if l.Kind != "storage#objects" {
		return errors.New("it is not a listing")
	}
	for i := range l.Items {
		if err := l.Items[i].validate(); err != nil {
			return err
		}
	}
	return nil
}

// List returns one page, without the temporary objects of uploads.
func (d *Driver) List(ctx context.Context, prefix, startAfter, token string, limit int) (objstore.Page, error) {
	if err := s3wire.CheckList(prefix, limit); err != nil {
		return objstore.Page{}, err
	}
	query := d.listQuery(prefix, limit)
	if startAfter != "" {
		query.Set("startOffset", d.space.Full(startAfter)) // inclusive
	}
	if token != "" {
		query.Set("pageToken", token)
	}
	got, err := d.listPage(ctx, call{op: objstore.OpList, key: prefix}, query)
	if err != nil {
		return objstore.Page{}, err
	}
	page := objstore.Page{Next: got.NextPageToken, Objects: make([]objstore.Info, 0, len(got.Items))}
	for _, o := range got.Items {
		key := d.space.Strip(o.Name)
		if key != startAfter && !isTemporary(key) {
			page.Objects = append(page.Objects, o.info(key))
		}
	}
	return page, nil
}

func (d *Driver) listQuery(prefix string, limit int) url.Values {
	return url.Values{
		"prefix":     {d.space.Full(prefix)},
		"maxResults": {strconv.Itoa(limit)},
		"fields":     {"kind,nextPageToken,items(name,generation,size,timeCreated)"},
	}
}

func (d *Driver) listPage(ctx context.Context, c call, query url.Values) (listing, error) {
	var page listing
	_, err := d.sendFor(ctx, c, request{path: d.bucketPath() + "/o", query: query}, &page)
	if r := refusalWith(err, http.StatusNotFound); r != nil && r.Code != "" { // the request names only the bucket
		r.Hint = hintMissingBucket
		return listing{}, c.fail(objstore.ErrInvalid, r)
	}
	if err != nil {
		return listing{}, err
	}
	for _, o := range page.Items {
		if !strings.HasPrefix(o.Name, query.Get("prefix")) { // Abort deletes what is listed
			return listing{}, c.fail(objstore.ErrCorrupt, fmt.Errorf("the store listed %.80q, which is outside the prefix", o.Name))
		}
	}
	return page, nil
}

// listAll returns the objects under a prefix by key, with their metadata.
func (d *Driver) listAll(ctx context.Context, c call, prefix string) (map[string]object, error) {
	query := d.listQuery(prefix, s3wire.MaxList)
	query.Set("fields", "kind,nextPageToken,items("+objectFields+")")
	all := map[string]object{}
	for {
		page, err := d.listPage(ctx, c, query)
		if err != nil {
			return nil, err
		}
		for _, o := range page.Items {
			all[d.space.Strip(o.Name)] = o
		}
		switch page.NextPageToken {
		case "":
			return all, nil
		case query.Get("pageToken"):
			return nil, c.fail(objstore.ErrCorrupt, errors.New("the store's continuation token does not advance"))
		}
		query.Set("pageToken", page.NextPageToken)
	}
}

// checkBucket verifies that the bucket exists, without the permission to read its settings.
func (d *Driver) checkBucket(ctx context.Context, c call) error {
	_, err := d.listPage(ctx, c, d.listQuery("", 1))
	return err
}
