// Package staterules holds the rules of catalog.StateStore that all implementations share.
package staterules
