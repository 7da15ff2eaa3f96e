#!/bin/sh
# This stands in for a step of Kafka's start that millrace does not need: it reads its environment, formats its data
# directory and keeps its cluster state itself.
