// Package lease measures a period that must never be overestimated, such as a writer's hold on its chain.
// It does not renew anything in the catalog.
package lease
