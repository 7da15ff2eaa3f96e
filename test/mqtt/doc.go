// Package mqtt tests MQTT against broker processes. The cases are listed by id in test/behaviour.md.
package mqtt
