#!/bin/sh
cut -f "$2" "$1" > "$3"
