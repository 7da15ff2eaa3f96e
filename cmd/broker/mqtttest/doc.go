// Package mqtttest tests MQTT against broker processes. The cases are listed by id in docs/mqtt.md.
package mqtttest
