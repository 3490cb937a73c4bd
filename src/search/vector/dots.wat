;; The kernels of vector search. `bun scripts/assemble-wasm.ts` writes dots.wasm.
(module
  (memory (export "memory") 18)

  ;; Returns a bit for each of 16 rows: whether `term - scale * step * (sum - middle) - error * margin` does not
  ;; exceed `limit`. For each 8 dimensions, `row` has one byte of signs for each of the rows. The 32-bit floats
  ;; term, scale and error follow, 16 of each. `sum` adds up the entries that the half bytes select from the
  ;; tables of 16 bytes at `table`. The sums are stored at `out`.
  (func (export "sift") (param $table i32) (param $row i32) (param $width i32) (param $out i32)
    (param $middle f32) (param $step f32) (param $margin f32) (param $limit f32) (result i32)
    (local $end i32) (local $lane i32) (local $beyond i32)
    (local $mask v128) (local $a v128) (local $b v128) (local $low v128) (local $high v128)
    (local.set $mask (i8x16.splat (i32.const 15)))
    (local.set $end (i32.add (local.get $row) (i32.shl (local.get $width) (i32.const 1))))
    (loop $signs
      (local.set $a (v128.load (local.get $row)))
      (local.set $b (v128.load offset=16 (local.get $row)))
      (local.set $a (i8x16.add
        (i8x16.add
          (i8x16.swizzle (v128.load (local.get $table)) (v128.and (local.get $a) (local.get $mask)))
          (i8x16.swizzle (v128.load offset=16 (local.get $table))
            (v128.and (i16x8.shr_u (local.get $a) (i32.const 4)) (local.get $mask))))
        (i8x16.add
          (i8x16.swizzle (v128.load offset=32 (local.get $table)) (v128.and (local.get $b) (local.get $mask)))
          (i8x16.swizzle (v128.load offset=48 (local.get $table))
            (v128.and (i16x8.shr_u (local.get $b) (i32.const 4)) (local.get $mask))))))
      (local.set $low (i16x8.add (local.get $low) (i16x8.extend_low_i8x16_u (local.get $a))))
      (local.set $high (i16x8.add (local.get $high) (i16x8.extend_high_i8x16_u (local.get $a))))
      (local.set $table (i32.add (local.get $table) (i32.const 64)))
      (br_if $signs (i32.lt_u (local.tee $row (i32.add (local.get $row) (i32.const 32))) (local.get $end))))
    (v128.store (local.get $out) (local.get $low))
    (v128.store offset=16 (local.get $out) (local.get $high))
    (loop $lanes
      (local.set $a (f32x4.sub
        (f32x4.convert_i32x4_s (v128.load16x4_u (local.get $out))) (f32x4.splat (local.get $middle))))
      (local.set $a (f32x4.add
        (f32x4.mul (f32x4.mul (v128.load offset=64 (local.get $row)) (f32x4.splat (local.get $step))) (local.get $a))
        (f32x4.mul (v128.load offset=128 (local.get $row)) (f32x4.splat (local.get $margin)))))
      (local.set $a (f32x4.gt (f32x4.sub (v128.load (local.get $row)) (local.get $a)) (f32x4.splat (local.get $limit))))
      (local.set $beyond (i32.or (local.get $beyond) (i32.shl (i32x4.bitmask (local.get $a)) (local.get $lane))))
      (local.set $row (i32.add (local.get $row) (i32.const 16)))
      (local.set $out (i32.add (local.get $out) (i32.const 8)))
      (br_if $lanes (i32.lt_u (local.tee $lane (i32.add (local.get $lane) (i32.const 4))) (i32.const 16))))
    (i32.xor (local.get $beyond) (i32.const 0xffff)))

  ;; The dot products of one query with `count` rows. The query has `width` signed 16-bit codes at address 0. The
  ;; rows follow each other from `row` on, and each has `width` signed 8-bit codes. `width` is a multiple of 16.
  ;; The 32-bit results are stored from `out` on.
  (func (export "dots") (param $row i32) (param $count i32) (param $width i32) (param $out i32)
    (local $query i32) (local $end i32) (local $sum v128)
    (loop $rows
      (local.set $sum (v128.const i32x4 0 0 0 0))
      (local.set $query (i32.const 0))
      (local.set $end (i32.add (local.get $row) (local.get $width)))
      (loop $codes
        (local.set $sum (i32x4.add (local.get $sum) (i32x4.add
          (i32x4.dot_i16x8_s (v128.load8x8_s (local.get $row)) (v128.load (local.get $query)))
          (i32x4.dot_i16x8_s (v128.load8x8_s offset=8 (local.get $row)) (v128.load offset=16 (local.get $query))))))
        (local.set $query (i32.add (local.get $query) (i32.const 32)))
        (local.set $row (i32.add (local.get $row) (i32.const 16)))
        (br_if $codes (i32.lt_u (local.get $row) (local.get $end))))
      (i32.store (local.get $out) (i32.add
        (i32.add (i32x4.extract_lane 0 (local.get $sum)) (i32x4.extract_lane 1 (local.get $sum)))
        (i32.add (i32x4.extract_lane 2 (local.get $sum)) (i32x4.extract_lane 3 (local.get $sum)))))
      (local.set $out (i32.add (local.get $out) (i32.const 4)))
      (br_if $rows (local.tee $count (i32.sub (local.get $count) (i32.const 1)))))))
