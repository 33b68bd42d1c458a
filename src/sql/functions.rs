//! MariaDB's built-in functions, and what matters about each. A stored function, or one of a plugin, has no property.

use std::sync::LazyLock;

use foldhash::HashMap;

/// What a built-in function is like.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Function {
    /// Makes one row of many.
    Aggregate,
    /// Is called without parentheses, too.
    Bare,
    /// Says who runs the statement.
    Caller,
    /// Reads the clock. A replicated statement carries the time of its start along, in whole seconds.
    Clock,
    /// It changes no row of a table, so a query of a migration may call it.
    Harmless,
    /// Gives what an earlier statement of the session has left.
    LooksBack,
    /// No default, check or generated column takes it. Measured on 10.11.19 and 11.8.
    NotInDefinitions,
    /// Checks and stored columns do not take it. Measured likewise.
    NotStored,
    /// Volatile, and the same in every session of one run.
    OfTheRun,
    /// Gives all rows of one statement the same value, so InnoDB lets a new column's default call it without a copy. It only
    /// reads. Source: `is_non_const_value` in handler0alter.cc. Measured by `ADD COLUMN .. DEFAULT (f(..)), ALGORITHM=INSTANT`
    /// for each function of `information_schema.SQL_FUNCTIONS` and of the grammar, on 10.11.19 and 11.8.6.
    OneValue,
    /// Only reads, although rows may get different values.
    ReadsOnly,
    /// Its value differs with the spaces at the end of a CHAR. Measured on 10.11.19.
    SeesSpaces,
    /// Reads the time zone of the session.
    UsesZone,
    /// Its value differs from call to call, from node to node or from session to session.
    Volatile,
}

use Function::*;

/// Each function stands once, among those with the same properties.
#[rustfmt::skip]
const FUNCTIONS: &[(&[Function], &str)] = &[
    (&[Aggregate, Harmless, NotInDefinitions, ReadsOnly], "avg count group_concat max min sum"),
    (&[Aggregate, NotInDefinitions, ReadsOnly], "bit_and bit_or bit_xor json_arrayagg json_objectagg stddev variance"),
    (&[Aggregate, ReadsOnly], "std stddev_pop stddev_samp var_pop var_samp"),
    (&[Bare, Caller, NotStored, OfTheRun, OneValue, Volatile], "current_role current_user"),
    (&[Bare, Clock, NotStored, OneValue, UsesZone, Volatile],
        "current_date current_time current_timestamp localtime localtimestamp"),
    (&[Bare, Clock, NotStored, OneValue, Volatile], "utc_date utc_time"),
    (&[Bare, Clock, NotStored, ReadsOnly, Volatile], "utc_timestamp"),
    (&[Bare, NotStored, ReadsOnly, UsesZone, Volatile], "sysdate"),
    (&[Caller, NotStored, OfTheRun, OneValue, Volatile], "session_user user"),
    (&[Caller, NotStored, OneValue, Volatile], "connection_id system_user"),
    (&[Clock, NotStored, OneValue, UsesZone, Volatile], "curdate curtime now"),
    (&[Clock, OneValue, UsesZone, Volatile], "unix_timestamp"),
    (&[Harmless, LooksBack, ReadsOnly, Volatile], "lastval"),
    (&[Harmless, NotInDefinitions], "is_free_lock is_used_lock"),
    (&[Harmless, NotInDefinitions, Volatile], "get_lock release_lock sleep"),
    (&[Harmless, NotStored, OfTheRun, OneValue, ReadsOnly, Volatile], "version"),
    (&[Harmless, NotStored, OneValue, ReadsOnly, Volatile], "rand"),
    (&[Harmless, NotStored, ReadsOnly, Volatile], "uuid"),
    (&[Harmless, Volatile], "nextval release_all_locks setval"),
    (&[LooksBack, NotInDefinitions, ReadsOnly, Volatile], "found_rows last_insert_id row_count"),
    (&[NotInDefinitions], "name_const value"),
    (&[NotInDefinitions, ReadsOnly], "row_number"),
    (&[NotInDefinitions, Volatile], "benchmark load_file master_pos_wait"),
    (&[NotStored, OfTheRun, OneValue, Volatile], "database schema"),
    (&[NotStored, OneValue], "date_format dayname"),
    (&[NotStored, OneValue, UsesZone], "from_unixtime"),
    (&[NotStored, ReadsOnly, Volatile], "sys_guid uuid_short"),
    (&[NotStored, Volatile], "random_bytes"),
    (&[OneValue, SeesSpaces],
        "ascii char_length coalesce concat concat_ws crc32 greatest hex ifnull left length locate lower lpad ltrim \
         md5 nullif replace reverse right sha1 substr upper"),
    (&[ReadsOnly],
        "cume_dist dense_rank first_value json_table lag last_value lead median natural_sort_key nth_value ntile percent_rank \
         percentile_cont percentile_disc rank"),
    (&[Volatile], "master_gtid_wait uuid_v4 uuid_v7"),
    (&[OneValue],
        "abs acos add_months adddate addtime aes_decrypt aes_encrypt area asbinary asin astext aswkb aswkt atan atan2 \
         bin binary bit_count bit_length boundary buffer cast ceil ceiling centroid char character_length charset chr \
         coercibility collation column_add column_check column_create column_delete column_exists column_get \
         column_json column_list compress concat_operator_oracle contains conv convert convert_tz convexhull cos cot \
         crc32c crosses date date_add date_sub datediff day dayofmonth dayofweek dayofyear decode decode_histogram \
         decode_oracle degrees des_decrypt des_encrypt dimension disjoint elt encode encrypt endpoint envelope equals \
         exp export_set exteriorring extract extractvalue field find_in_set floor format format_bytes \
         format_pico_time from_base64 from_days geometrycollection geometryfromtext geometryn geometrytype \
         geomfromtext geomfromwkb get_format glength hour if inet6_aton inet6_ntoa inet_aton inet_ntoa insert instr \
         interiorringn intersects interval is_ipv4 is_ipv4_compat is_ipv4_mapped is_ipv6 isclosed isempty isnull \
         isring issimple json_array json_array_append json_array_insert json_array_intersect json_compact \
         json_contains json_contains_path json_depth json_detailed json_equals json_exists json_extract json_insert \
         json_key_value json_keys json_length json_loose json_merge json_merge_patch json_merge_preserve \
         json_normalize json_object json_object_filter_keys json_object_to_array json_overlaps json_pretty json_query \
         json_quote json_remove json_replace json_schema_valid json_search json_set json_type json_unquote json_valid \
         json_value kdf last_day lcase least lengthb linefromtext linestring ln log log10 log2 lpad_oracle \
         ltrim_oracle make_set makedate maketime mbrcontains mbrdisjoint mbrequal mbrintersects mbroverlaps \
         mbrtouches mbrwithin microsecond mid minute mod month monthname multilinestring multipoint multipolygon \
         numgeometries numinteriorrings numpoints nvl nvl2 oct octet_length old_password ord overlaps password \
         period_add period_diff pi point pointfromtext pointn pointonsurface polyfromtext polygon polygonfromtext \
         position pow power quarter quote radians regexp_instr regexp_replace regexp_substr repeat replace_oracle \
         round rpad rpad_oracle rtrim rtrim_oracle sec_to_time second sformat sha sha2 sign sin soundex space sqrt \
         srid st_area st_asbinary st_asgeojson st_astext st_aswkb st_boundary st_buffer st_centroid st_contains \
         st_convexhull st_crosses st_difference st_dimension st_disjoint st_distance st_distance_sphere st_endpoint \
         st_envelope st_equals st_exteriorring st_geometryn st_geometrytype st_geomfromgeojson st_geomfromtext \
         st_geomfromwkb st_interiorringn st_intersection st_intersects st_isclosed st_isempty st_isring st_issimple \
         st_length st_linefromtext st_mpointfromtext st_numgeometries st_numinteriorrings st_numpoints st_overlaps \
         st_pointfromtext st_pointn st_pointonsurface st_polyfromtext st_srid st_startpoint st_symdifference \
         st_touches st_union st_within st_x st_y startpoint str_to_date strcmp subdate substr_oracle substring \
         substring_index subtime tan time time_format time_to_sec timediff timestamp timestampadd timestampdiff \
         to_base64 to_char to_days to_seconds touches trim trim_oracle truncate ucase uncompress uncompressed_length \
         unhex updatexml vec_distance_cosine vec_distance_euclidean vec_fromtext vec_totext week weekday weekofyear \
         weight_string within wsrep_last_seen_gtid wsrep_last_written_gtid wsrep_sync_wait_upto_gtid x y year \
         yearweek"),
];

static BY_NAME: LazyLock<HashMap<&str, &[Function]>> = LazyLock::new(|| {
    FUNCTIONS.iter().flat_map(|(properties, names)| names.split(' ').map(|name| (name, *properties))).collect()
});

impl Function {
    /// Whether the function of this name, in any case, is such a one.
    pub(crate) fn applies_to(self, name: &str) -> bool {
        BY_NAME.get(name.to_ascii_lowercase().as_str()).is_some_and(|properties| properties.contains(&self))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_function_stands_once_and_in_lower_case() {
        let names: Vec<&str> = FUNCTIONS.iter().flat_map(|(_, names)| names.split(' ')).collect();
        assert_eq!(names.len(), BY_NAME.len());
        assert!(names.iter().all(|name| !name.is_empty() && *name == name.to_lowercase()));
        assert!(
            Aggregate.applies_to("Count") && !Aggregate.applies_to("concat") && !Volatile.applies_to("own_function")
        );
    }
}
