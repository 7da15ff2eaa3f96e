// Package compose lets confluent-kafka-go's tests compile without Docker's libraries. They do not call it when they are
// given a running broker.
package compose

import "errors"

// LocalDockerCompose starts nothing.
type LocalDockerCompose struct{ Error error }

// NewLocalDockerCompose returns a stack that fails to start.
func NewLocalDockerCompose([]string, string) *LocalDockerCompose {
	return &LocalDockerCompose{errors.New("built without Docker: start a broker and pass -docker.exists")}
}

// WithCommand does nothing.
func (c *LocalDockerCompose) WithCommand([]string) *LocalDockerCompose { return c }

// Invoke does nothing.
func (c *LocalDockerCompose) Invoke() *LocalDockerCompose { return c }

// Down does nothing.
func (c *LocalDockerCompose) Down() {}
