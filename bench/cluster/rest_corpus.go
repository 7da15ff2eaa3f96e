package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/sample"
)

// readCorpora reads the beginning of each file, and of each file in a directory.
func readCorpora(paths []string, bytesMax int64) (all []*sample.Corpus, err error) {
	var files []string
	for _, path := range paths {
		entries, err := os.ReadDir(path)
		if err != nil {
			files = append(files, path) // Opening it says what is wrong, if anything.
		}
		for _, entry := range entries {
			if !entry.IsDir() && !strings.HasPrefix(entry.Name(), ".") {
				files = append(files, filepath.Join(path, entry.Name()))
			}
		}
	}
	if files == nil {
		return nil, fmt.Errorf("there is no file in %s", strings.Join(paths, " or "))
	}

	for _, file := range files {
		c, err := sample.Read(file, "", bytesMax)
		if err != nil {
			return nil, err
		}
		if err := c.CheckRepeatable(); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if slices.ContainsFunc(all, func(earlier *sample.Corpus) bool { return earlier.Name == c.Name }) {
			c.Name = file
		}
		all = append(all, c)
	}
	return all, nil
}

// joinCorpora returns the records of one corpus after those of another.
func joinCorpora(all []*sample.Corpus) *sample.Corpus {
	joined := &sample.Corpus{Name: "the records"}
	for _, c := range all {
		joined.Add(c.Records...)
	}
	return joined
}

// randomLike returns values that do not shrink, of the mean size of a corpus's records.
func randomLike(like *sample.Corpus) *sample.Corpus {
	c := &sample.Corpus{Name: "random values"}
	random := rand.NewChaCha8([32]byte{})
	for c.Bytes < 4*sample.RepeatedBytesMin {
		value := make([]byte, max(1, like.Bytes/int64(len(like.Records))))
		_, _ = random.Read(value) // It never fails.
		c.Add(&kgo.Record{Value: value})
	}
	return c
}
