#!/bin/sh
# Runs all migrations of Debian's Redmine on the database of DATABASE_URL.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# Redmine's own Gemfile loads only the driver of the instance that the package has set up.
printf '%s\n' 'eval_gemfile "/usr/share/redmine/Gemfile"' 'gem "mysql2"' > "$work/Gemfile"
cd /usr/share/redmine
DATABASE_URL="mysql2:${DATABASE_URL#*:}" BUNDLE_GEMFILE="$work/Gemfile" RAILS_ENV=production SCHEMA="$work/schema.rb" \
  /usr/bin/ruby bin/rake db:migrate
