// Package inspect verifies and repairs a data directory without opening it as a store.
package inspect
